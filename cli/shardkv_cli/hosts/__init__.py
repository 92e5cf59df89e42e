"""``shardkv-admin add-host`` and ``remove-host``. They use the keeper's planner."""
