"""The commands that tests go through."""

from typing import Final

from shardkv.engine.modules.tables import tables_with

#: All commands that COMMAND lists on a node without further modules.
ALL_COMMANDS: Final = {command.name: command for command in tables_with().commands.listed}
#: Those that the redis-server binary has: the core, and vector sets.
SERVER_COMMANDS: Final = {
    name: command for name, command in ALL_COMMANDS.items() if command.module in ("", "vectorset")
}
