"""Paths of the lane for the built-in modules, one file for a folder of ``shardkv.types``."""
