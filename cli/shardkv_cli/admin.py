"""``shardkv-admin``: manages clusters and inspects files. This module only collects the subcommands."""

from __future__ import annotations

import click

from shardkv import __version__

from .cluster.backup import backup
from .cluster.check import check
from .cluster.config_command import config
from .cluster.create import create_cluster
from .cluster.fix import fix
from .cluster.import_and_call import call, import_keys
from .cluster.joining import join_command
from .cluster.members import add_node, failover, remove_node, replicate
from .cluster.reshard import rebalance_command, reshard_command
from .cluster.restore import restore
from .cluster.resync import resync
from .cluster.status import status
from .cluster.voters_command import voters
from .completion import completion
from .files.check_aof import check_aof
from .files.check_rdb import check_rdb
from .files.rdb_list import rdb
from .keeping.down import down
from .keeping.up import up
from .watch.keys import bigkeys, hotkeys
from .watch.top import top

SETTINGS = {"help_option_names": ["-h", "--help"], "auto_envvar_prefix": "SHARDKV"}


@click.group(context_settings=SETTINGS)
@click.version_option(__version__, "--version", prog_name="shardkv-admin")
def main() -> None:
    """Create, check, monitor and change clusters of shardkv (or Redis) nodes, and inspect their files.

    Exit codes: 0 success; 1 refused, failed or problems found; 2 usage error.
    """


VERBS = (
    up,
    down,
    create_cluster,
    status,
    top,
    check,
    fix,
    add_node,
    join_command,
    remove_node,
    reshard_command,
    rebalance_command,
    failover,
    replicate,
    resync,
    voters,
    config,
    call,
    backup,
    restore,
    import_keys,
    bigkeys,
    hotkeys,
    check_aof,
    check_rdb,
    rdb,
    completion,
)

for verb in VERBS:
    main.add_command(verb)

if __name__ == "__main__":
    main(prog_name="shardkv-admin")
