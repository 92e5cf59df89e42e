"""Handlers of the fast path for the built-in modules, one file for a folder of ``shardkv.types``."""
