"""The databases, with expiration, eviction and memory accounting."""
