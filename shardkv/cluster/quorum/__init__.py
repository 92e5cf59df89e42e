"""``durability quorum``: the in-sync set of each shard, and its leader."""
