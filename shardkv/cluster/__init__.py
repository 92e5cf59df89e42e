"""The cluster protocol, as a state machine that does no I/O. Begin with ``machine.py``, which explains how it works.

Other parts of the cluster are elsewhere. ``state.sharding`` knows which slots an engine serves, ``commands.cluster``
has the CLUSTER commands, and ``engine.cluster`` forwards requests. ``shardkv_node.cluster`` has the sockets of the bus,
the file nodes.conf, and atomic slot migration.
"""
