"""The formats of snapshots and the AOF, and the rules for when they are written.

The files themselves are handled by ``shardkv_node.disk``.
"""
