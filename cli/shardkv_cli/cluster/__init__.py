"""The steps that change a running cluster, which several commands share."""

from shardkv.moved import keep_old_path

#: The modules that were in this folder before 0.12.0, by their new folders.
_MOVED = {
    "advice": "diagnosis findings host_causes recovery_plan remedies replica_data risks stale_nodes",
    "commands": "backup call check create failover fix import_and_call import_keys lost_slots members recover reshard "
    "restore resync status",
    "planning": "newborn placement plan single_endpoint",
    "survey": "comparing configuration copies definitions intentions owners verdicts view",
}
_RENAMED = {
    "atomic_moves": "cluster.migration.atomic",
    "config_command": "commands.config",
    "joining": "commands.join",
    "moves": "planning.slot_moves",
    "survey": "survey.asking",
    "voters_command": "commands.voters",
}
_NEW_PATHS = {name: f"{folder}.{name}" for folder, names in _MOVED.items() for name in names.split()} | _RENAMED
for _old, _new in _NEW_PATHS.items():
    keep_old_path(f"{__name__}.{_old}", f"shardkv_cli.{_new}")
