"""Modules that have moved can be imported by their released paths."""

import subprocess
import sys
from importlib import import_module

from shardkv import moved
from shardkv.extensions import is_compiled


def test_an_old_path_gives_the_same_module():
    for package in ("shardkv", "shardkv.commands", "shardkv.engine", "shardkv_node", "shardkv_cli"):
        import_module(f"{package}.cluster")
    for package in (
        "shardkv.engine.fast_path",
        "shardkv.values",
        "shardkv_cli.cluster.migration",
        "shardkv_cli.keeping",
    ):
        import_module(package)
    paths = moved._OLD_PATHS.new_paths
    assert paths["shardkv.cluster.slot_state"] == "shardkv.cluster.migration.slot_state"
    for old, new in paths.items():
        if ".handlers." in new and not is_compiled(new):
            continue
        assert import_module(old) is import_module(new)


def test_importing_shardkv_leaves_the_hooks_of_the_user_in_front():
    code = """
import sys
class Hook:
    def find_spec(self, *arguments): return None
sys.meta_path.insert(0, Hook())
before = list(sys.meta_path)
import shardkv.values
print(sys.meta_path[0] is before[0], [hook for hook in sys.meta_path if hook in before] == before)
"""
    assert subprocess.check_output([sys.executable, "-c", code], text=True) == "True True\n"
