"""Which processes belong to the cluster, how they find each other, and which shard a replica serves."""
