"""The connections on which ``cluster-proxy`` forwards requests and runs transactions across shards."""
