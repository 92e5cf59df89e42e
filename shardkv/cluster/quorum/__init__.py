"""Quorum durability keeps an in-sync set and a leader for each shard. ``durability.py`` explains the rules."""
