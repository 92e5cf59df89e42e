"""``shardkv-admin up``: creates a cluster with one command and keeps it healthy."""
