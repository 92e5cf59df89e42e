"""Until when a primary may act for its shard, and what other nodes have promised it."""
