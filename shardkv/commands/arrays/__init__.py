"""Commands on arrays."""
