"""Imported only by the fork server of ``forks.py``: does the slow part of a start once."""

import gc
import sys
from importlib import import_module

from shardkv.engine.modules.tables import tables_with

for _name in (
    "shardkv_cli.admin",
    "shardkv_cli.node",
    "shardkv_cli.node_options",
    "shardkv_node.app",
    "shardkv_node.cluster.cluster",
    "tests.support.forks",
):
    import_module(_name)
tables_with()
# The first call finds the command line from the address of the environment, so it must precede a fork's changes to it.
if sys.platform != "darwin":
    import_module("setproctitle").getproctitle()
gc.collect()
gc.freeze()  # a collection in a fork would copy every page
