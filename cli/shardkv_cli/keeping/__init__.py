"""``shardkv-admin up`` and ``down``, which start and stop a host's nodes, and the keeper, which repairs a cluster."""
