"""The programs ``shardkv-node`` and ``shardkv-admin``."""
