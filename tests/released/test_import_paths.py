"""Modules that have moved can be imported by their released paths."""

from importlib import import_module

from shardkv import moved
from shardkv.extensions import is_compiled


def test_an_old_path_gives_the_same_module():
    for package in ("shardkv", "shardkv.commands", "shardkv.engine", "shardkv_node", "shardkv_cli"):
        import_module(f"{package}.cluster")
    for package in ("shardkv.engine.fast_path", "shardkv.values"):
        import_module(package)
    paths = moved._OLD_PATHS.new_paths
    assert paths["shardkv.cluster.slot_state"] == "shardkv.cluster.migration.slot_state"
    for old, new in paths.items():
        if ".handlers." in new and not is_compiled(new):
            continue
        assert import_module(old) is import_module(new)
