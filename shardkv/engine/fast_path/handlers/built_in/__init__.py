"""Handlers for the built-in modules. Each file belongs to a folder of ``shardkv.types``."""
