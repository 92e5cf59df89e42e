"""String, bitmap and HyperLogLog commands."""
