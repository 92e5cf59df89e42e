"""The cluster protocol, as a state machine that does no I/O. Begin with ``machine.py``, which explains how it works.

Other parts of the cluster are elsewhere. ``state.sharding`` knows which slots an engine serves, ``commands.cluster``
has the CLUSTER commands, and ``engine.cluster`` forwards requests. ``shardkv_node.cluster`` has the sockets of the bus,
the file nodes.conf, and atomic slot migration.
"""

from ..moved import keep_old_paths

# These modules had other paths before 0.8.0.
keep_old_paths(__name__, "migration", {"slot_state": "slot_state", "migration_tasks": "tasks"})

# These were outside their folders before 0.9.0.
for _folder, _names in {
    "topology": ("view", "nodes", "nodesconf", "summary"),
    "leases": ("promises", "write_lease"),
    "clients": ("routing", "front", "publishing", "replica_reads", "replica_lag"),
    "liveness": ("links", "watching", "pacing", "stalls", "failure_detection", "gossip", "addresses"),
    "membership": ("discovery", "admission", "clones", "replica_migration"),
    "admin": ("administration", "describe"),
    "shared": ("shared_config", "definitions"),
    "migration": ("slot_claims", "orphan_slots"),
}.items():
    keep_old_paths(__name__, _folder, {name: name for name in _names})
