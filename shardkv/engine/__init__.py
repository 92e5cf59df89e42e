"""Runs requests: the engine, its gates, the compiled fast path and the loading of modules."""
