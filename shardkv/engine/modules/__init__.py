"""Finding and loading modules."""
