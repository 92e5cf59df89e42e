"""Compares eviction with Redis 8.8 on seeded workloads: ``python -m tests.compat.caches --workloads 50``."""
