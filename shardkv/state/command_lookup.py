"""Finds the command of a request.

The table starts with lower-case and upper-case names. Other spellings are cached on first use, up to a limit.
"""

from collections.abc import Iterable
from typing import Final

from ..declaration.spec import Command
from ..declaration.table import CommandTable
from ..errors import ReplyError
from ..utf8 import to_text

#: The most mixed-case spellings that are cached.
SPELLINGS_MAX: Final = 4096
#: How many bytes of an unknown command its error quotes.
QUOTED_MAX: Final = 128


class Names:
    """The command names of one engine, after ``rename-command``."""

    __slots__ = ("_learned", "_renames", "commands", "table")

    def __init__(self, table: CommandTable, renames: Iterable[tuple[str, str]]) -> None:
        """``renames`` are pairs of old and new name. An empty new name disables the command."""
        self.commands: dict[bytes, Command] = {}
        self._learned = 0
        self._renames = {old.lower().encode(): new.lower().encode() for old, new in renames}
        self.use(table)

    def use(self, table: CommandTable) -> None:
        """Serve the commands of this table. ``commands`` stays the same dict."""
        self.table = table
        commands = self.commands
        commands.clear()
        commands.update(table.spellings)
        renames = {old: new for old, new in self._renames.items() if old in commands}
        for old in renames:
            del commands[old], commands[old.upper()]
        for old, new in renames.items():
            if new:
                commands[new] = commands[new.upper()] = table.spellings[old]
            elif b"_" + old not in renames and b"_" + old in commands:  # its internal form goes with it
                del commands[b"_" + old], commands[b"_" + old.upper()]

    def look_up(self, words: list[bytes]) -> Command | None:
        """The command of a request, its subcommand if it is a container; None if there is none."""
        name = words[0]
        command = self.commands.get(name)
        if command is None:
            command = self.commands.get(name.lower())
            if command is None:
                return None
            if self._learned < SPELLINGS_MAX:
                self._learned += 1
                self.commands[name] = command
        if command.subcommands and len(words) > 1:
            return command.subcommands.get(words[1].lower())
        return command

    def unknown(self, words: list[bytes], *, known: bool = True) -> ReplyError:
        """The error for an unknown command or subcommand. Without ``known``, the name counts as unknown anyway."""
        container = self.commands.get(words[0].lower())
        if container is not None and known:
            return ReplyError(f"ERR unknown subcommand '{_shown(words[1])}'. Try {container.name.upper()} HELP.")
        if len(words) == 1:
            return ReplyError(f"ERR unknown command '{_shown(words[0])}'")
        arguments = ""
        for word in words[1:]:
            if len(arguments) >= QUOTED_MAX:
                break
            arguments += f"'{_shown(word[: QUOTED_MAX - len(arguments)])}' "
        return ReplyError(f"ERR unknown command '{_shown(words[0])}', with args beginning with: {arguments}")


def _shown(word: bytes) -> str:
    return to_text(word[:QUOTED_MAX])
