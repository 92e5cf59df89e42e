"""Runs requests: the engine, its gates, the compiled lane and the loading of modules."""
