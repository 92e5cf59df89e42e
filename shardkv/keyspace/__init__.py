"""Keys by hash slot, with expiry, eviction policies and memory accounting.

An engine's databases, and when keys are expired and evicted, are in ``state.keys``.
"""
