"""Running requests that come from a primary or from the AOF."""
