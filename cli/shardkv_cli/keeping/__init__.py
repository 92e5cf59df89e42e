"""``shardkv-admin up`` and ``down``, which start and stop a host's nodes, and the keeper, which repairs a cluster."""

from shardkv.moved import keep_old_path

# These modules had other paths before 0.12.0.
for _name in ("change", "checks", "commands", "note", "rules"):
    keep_old_path(f"{__name__}.host_{_name}", f"shardkv_cli.hosts.{_name}")
