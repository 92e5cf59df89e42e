"""``shardkv-admin``: manages clusters and inspects files. This module only lists the subcommands."""

from collections import UserDict
from pkgutil import resolve_name
from typing import Any

import click

from shardkv import __version__

SETTINGS = {"help_option_names": ["-h", "--help"], "auto_envvar_prefix": "SHARDKV"}
#: The subcommands by task. Each has its place in this package, and a summary that fits on one line of 80 columns.
TASKS: dict[str, dict[str, tuple[str, str]]] = {
    "Start and stop": {
        "up": ("keeping.up:up", "Run a cluster, or some of its nodes, on this host."),
        "down": ("keeping.down:down", "Stop the nodes that run in a folder."),
        "create-cluster": ("commands.create:create_cluster", "Create a cluster from running, empty nodes."),
        "join": ("commands.join:join_command", "Form or join a cluster of one shard, from a start-up script."),
    },
    "Inspect": {
        "status": ("commands.status:status", "List the nodes with their roles, slots and state."),
        "check": ("commands.check:check", "Verify a cluster's health, and warn of its weaknesses."),
        "top": ("watch.top:top", "Watch load, memory and slow commands live."),
        "bigkeys": ("watch.keys:bigkeys", "Find the largest keys."),
        "hotkeys": ("watch.keys:hotkeys", "Find the most used keys."),
    },
    "Change hosts": {
        "add-host": ("hosts.commands:add_host", "Add the nodes of a new host, or replace a host with them."),
        "remove-host": ("hosts.commands:remove_host", "Take all nodes of a host out of the cluster."),
        "recover": ("commands.recover:recover", "Continue without hosts that are lost for good."),
    },
    "Change nodes and roles": {
        "add-node": ("commands.members:add_node", "Add an empty node as a primary or a replica."),
        "remove-node": ("commands.members:remove_node", "Move a node's slots away, and take it out of the cluster."),
        "failover": ("commands.failover:failover", "Promote a replica, or spread the primaries over the hosts."),
        "replicate": ("commands.members:replicate", "Make a node a replica of a primary."),
        "voters": ("commands.voters:voters", "Show or set the nodes that decide on failovers."),
    },
    "Move slots": {
        "reshard": ("commands.reshard:reshard_command", "Move a number of slots to one primary."),
        "rebalance": ("commands.reshard:rebalance_command", "Even out slots, keys or memory between the primaries."),
    },
    "Configure and repair": {
        "config": ("commands.config:config", "Show or change the options and users of all nodes."),
        "call": ("commands.call:call", "Run one command on every node."),
        "fix": ("commands.fix:fix", "Repair open or uncovered slots, and differing definitions."),
        "resync": ("commands.resync:resync", "Replace a replica's data with its primary's."),
    },
    "Back up and import": {
        "backup": ("commands.backup:backup", "Save a snapshot of every shard to a folder."),
        "restore": ("commands.restore:restore", "Load a backup into a cluster."),
        "history": ("commands.history:history", "List the writes to some keys with their times."),
        "import": ("commands.import_keys:import_keys", "Copy the keys of another server or cluster."),
    },
    "Inspect files": {
        "check-aof": ("files.check_aof:check_aof", "Verify an append-only file, or cut off its damaged end."),
        "check-backup": ("files.check_backup:check_backup", "Verify a backup, without a cluster."),
        "check-rdb": ("files.check_rdb:check_rdb", "Verify a snapshot."),
        "rdb": ("files.rdb_list:rdb", "List the keys of a snapshot."),
    },
    "Set up your shell": {"completion": ("completion:completion", "Print the script for tab completion.")},
}


class _ImportedAtUse(UserDict[str, Any]):
    """The subcommands by name. Importing all of them would make the start of ``check`` three times as slow."""

    def __getitem__(self, name: str) -> click.Command:
        place, summary = self.data[name]
        verb: click.Command = resolve_name(f"shardkv_cli.{place}")
        verb.short_help = summary  # for tab completion
        return verb


class _GroupedByTask(click.Group):
    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        width = max(map(len, self.commands))
        for task, verbs in TASKS.items():
            with formatter.section(task):
                formatter.write_dl([(f"{name:{width}}", summary) for name, (_, summary) in verbs.items()])


@click.group(
    cls=_GroupedByTask,
    commands=_ImportedAtUse({name: verb for verbs in TASKS.values() for name, verb in verbs.items()}),
    epilog="shardkv-admin COMMAND --help describes a command and its options.",
    context_settings=SETTINGS,
)
@click.version_option(__version__, "--version", prog_name="shardkv-admin")
def main() -> None:
    """Create, check, monitor and change clusters of shardkv (or Redis) nodes, and inspect their files.

    Exit codes: 0 success; 1 refused, failed or problems found; 2 usage error; 3 could not be verified.
    """


if __name__ == "__main__":
    main(prog_name="shardkv-admin")
