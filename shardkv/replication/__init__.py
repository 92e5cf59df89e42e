"""The replication protocol as state machines: PSYNC, the backlog and the stream.

An engine's state is in ``state.replication``, applying a primary's stream in ``engine.replication``, and the sockets
in ``shardkv_node.replication``.
"""
