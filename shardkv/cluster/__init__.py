"""The cluster protocol as a state machine; ``machine`` has the theory of operation.

An engine's slots are in ``state.sharding``, the commands in ``commands.cluster``, forwarding in ``engine.cluster``, and
the bus's sockets, nodes.conf and atomic slot migration in ``shardkv_node.cluster``.
"""
