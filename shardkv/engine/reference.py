"""The reference of all commands, from their declarations: ``python -m shardkv.engine.reference`` prints it.
With the argument ``options`` or ``conf`` it prints the references of the options."""

from __future__ import annotations

import sys
from typing import Final

from ..config.reference import conf, markdown
from ..declaration.flags import Doc
from ..declaration.spec import GROUP_CATEGORY, Command
from ..state.versions import REDIS_VERSION
from .modules.tables import load_config, tables_with

_TITLES: Final = {
    "string": "Strings",
    "list": "Lists",
    "set": "Sets",
    "sorted-set": "Sorted sets",
    "hash": "Hashes",
    "bitmap": "Bitmaps",
    "hyperloglog": "HyperLogLog",
    "geo": "Geo",
    "stream": "Streams",
    "array": "Arrays",
    "generic": "Keys",
    "connection": "Connection",
    "pubsub": "Pub/sub",
    "transactions": "Transactions",
    "scripting": "Scripting",
    "server": "Server",
    "cluster": "Cluster",
    "vectorset": "Vector sets",
    "ReJSON": "JSON",
    "timeseries": "Time series",
    "bf": "Probabilistic types",
    "search": "Search",
}
#: Versions that only Valkey has had.
_OF_VALKEY: Final = ("8.1.0", "9.0.0")
_TOP: Final = f"""# Commands

Written by `make docs` from the declarations in `shardkv/commands` and `shardkv/types`; not to be edited.
The commands behave as those of
Redis {REDIS_VERSION}, the younger ones as those of the server and version that brought them. `COMMAND DOCS` tells
clients the same.
"""


def _entry(command: Command) -> list[str]:
    usage = f"{command.word.upper()} {command.syntax}".rstrip()
    lines = ["", f"`{usage}`", "", command.doc]
    server = "Valkey" if command.since in _OF_VALKEY else "Redis"
    if command.module and command.categories:
        server = command.module
    notes = [f"Since {server} {command.since}.", f"{command.complexity.rstrip('.')}."]
    if command.doc_flags & Doc.DEPRECATED:
        # Redis marks options by an exclamation mark, for its own pages.
        instead = f": use {command.replaced_by.replace('`!', '`')}" if command.replaced_by else ""
        notes.append(f"Deprecated since {command.deprecated_since}{instead}.")
    return [*lines, "", " ".join(notes)]


def text() -> str:
    """The whole reference, in Markdown."""
    lines = [_TOP.rstrip()]
    tables = tables_with()
    for group in (*GROUP_CATEGORY, *tables.modules):
        found = sorted(
            (
                command
                for command in tables.commands.listed
                if (command.module or command.group) == group and (not command.subcommands or command.arity == -1)
            ),
            key=lambda command: command.name,
        )
        if found:
            lines += ["", f"## {_TITLES.get(group, group)}"]
            for command in found:
                lines += _entry(command)
    return "\n".join(lines) + "\n"


if __name__ == "__main__":
    print({"options": markdown, "conf": conf}[sys.argv[1]](load_config()) if sys.argv[1:] else text(), end="")
