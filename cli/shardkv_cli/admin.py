"""``shardkv-admin``: manages clusters and inspects files. This module only collects the subcommands."""

import click

from shardkv import __version__

from .commands.backup import backup
from .commands.call import call
from .commands.check import check
from .commands.config import config
from .commands.create import create_cluster
from .commands.failover import failover
from .commands.fix import fix
from .commands.history import history
from .commands.import_keys import import_keys
from .commands.join import join_command
from .commands.members import add_node, remove_node, replicate
from .commands.recover import recover
from .commands.reshard import rebalance_command, reshard_command
from .commands.restore import restore
from .commands.resync import resync
from .commands.status import status
from .commands.voters import voters
from .completion import completion
from .files.check_aof import check_aof
from .files.check_backup import check_backup
from .files.check_rdb import check_rdb
from .files.rdb_list import rdb
from .hosts.commands import add_host, remove_host
from .keeping.down import down
from .keeping.up import up
from .watch.keys import bigkeys, hotkeys
from .watch.top import top

SETTINGS = {"help_option_names": ["-h", "--help"], "auto_envvar_prefix": "SHARDKV"}
#: The subcommands by task, each with a summary that fits on one line of 80 columns.
TASKS: dict[str, dict[click.Command, str]] = {
    "Start and stop": {
        up: "Run a cluster, or some of its nodes, on this host.",
        down: "Stop the nodes that run in a folder.",
        create_cluster: "Create a cluster from running, empty nodes.",
        join_command: "Form or join a cluster of one shard, from a start-up script.",
    },
    "Inspect": {
        status: "List the nodes with their roles, slots and state.",
        check: "Verify a cluster's health, and warn of its weaknesses.",
        top: "Watch load, memory and slow commands live.",
        bigkeys: "Find the largest keys.",
        hotkeys: "Find the most used keys.",
    },
    "Change hosts": {
        add_host: "Add the nodes of a new host, or replace a host with them.",
        remove_host: "Take all nodes of a host out of the cluster.",
        recover: "Continue without hosts that are lost for good.",
    },
    "Change nodes and roles": {
        add_node: "Add an empty node as a primary or a replica.",
        remove_node: "Move a node's slots away, and take it out of the cluster.",
        failover: "Promote a replica, or spread the primaries over the hosts.",
        replicate: "Make a node a replica of a primary.",
        voters: "Show or set the nodes that decide on failovers.",
    },
    "Move slots": {
        reshard_command: "Move a number of slots to one primary.",
        rebalance_command: "Even out slots, keys or memory between the primaries.",
    },
    "Configure and repair": {
        config: "Show or change the options and users of all nodes.",
        call: "Run one command on every node.",
        fix: "Repair open or uncovered slots, and differing definitions.",
        resync: "Replace a replica's data with its primary's.",
    },
    "Back up and import": {
        backup: "Save a snapshot of every shard to a folder.",
        restore: "Load a backup into a cluster.",
        history: "List the writes to some keys with their times.",
        import_keys: "Copy the keys of another server or cluster.",
    },
    "Inspect files": {
        check_aof: "Verify an append-only file, or cut off its damaged end.",
        check_backup: "Verify a backup, without a cluster.",
        check_rdb: "Verify a snapshot.",
        rdb: "List the keys of a snapshot.",
    },
    "Set up your shell": {completion: "Print the script for tab completion."},
}
VERBS = tuple(verb for summaries in TASKS.values() for verb in summaries)


class _GroupedByTask(click.Group):
    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        width = max(map(len, self.commands))
        for task, summaries in TASKS.items():
            with formatter.section(task):
                formatter.write_dl([(f"{verb.name:{width}}", summary) for verb, summary in summaries.items()])


@click.group(
    cls=_GroupedByTask,
    epilog="shardkv-admin COMMAND --help describes a command and its options.",
    context_settings=SETTINGS,
)
@click.version_option(__version__, "--version", prog_name="shardkv-admin")
def main() -> None:
    """Create, check, monitor and change clusters of shardkv (or Redis) nodes, and inspect their files.

    Exit codes: 0 success; 1 refused, failed or problems found; 2 usage error; 3 could not be verified.
    """


for summaries in TASKS.values():
    for verb, summary in summaries.items():
        verb.short_help = summary  # for tab completion
        main.add_command(verb)

if __name__ == "__main__":
    main(prog_name="shardkv-admin")
