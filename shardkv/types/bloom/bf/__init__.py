"""Bloom filters: ``BF.*``."""
