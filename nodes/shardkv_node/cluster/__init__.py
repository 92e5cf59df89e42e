"""The cluster's I/O: the bus, nodes.conf, and slot and key migration."""

from shardkv.moved import keep_old_path, keep_old_paths

# These modules had other paths before 0.8.0.
keep_old_paths(
    __name__,
    "migration",
    {
        "migrate": "by_key",
        "migrate_blocking": "by_key_blocking",
        "migrate_connections": "by_key_connections",
        "migration_commands": "commands",
        "hidden_slots": "hidden_slots",
        "migration_host": "host",
        "slot_imports": "import_tasks",
        "migration_job": "job",
        "slot_migration": "jobs",
        "migration_link": "link",
        "slot_deletion": "slot_deletion",
        "migration_source": "source",
        "migration_target": "target",
    },
)
keep_old_paths(
    __name__, "proxy", {"proxy_links": "links", "proxy_pool": "pool", "transaction_links": "transaction_links"}
)
# This one has left the package in 0.12.0.
for _old in ("slot_state_stream", "migration.slot_state_stream"):
    keep_old_path(f"{__name__}.{_old}", "shardkv.engine.cluster.migration.slot_state_stream")
