"""Cuckoo filters: ``CF.*``."""
