"""The commands as rules see them: names, subcommands and categories."""

from collections.abc import Iterable, Mapping
from typing import Any, Protocol


class Listed(Protocol):
    """A command that rules can name."""

    @property
    def name(self) -> str:
        """Lower case; a subcommand is written as ``config|get``."""

    @property
    def parent(self) -> str | None:
        """The name of the container, for a subcommand."""

    @property
    def categories(self) -> frozenset[str]:
        """Without the ``@``."""

    @property
    def subcommands(self) -> Mapping[bytes, Any]:
        """By their own names, each ``Listed`` too; empty unless it is a container."""


class Catalog:
    """All commands, and which of them a rule means."""

    __slots__ = ("_by_category", "_by_name", "names")

    def __init__(self, commands: Iterable[Listed], categories: Iterable[str]) -> None:
        self._by_name = {command.name: command for command in commands}
        self.names = frozenset(self._by_name)
        self._by_category = {
            category: frozenset(
                name
                for command in self._by_name.values()
                if category in command.categories
                for name in self.family(command)
            )
            for category in categories
        }

    def find(self, name: str) -> Listed | None:
        """Look up a command by name, ignoring case."""
        return self._by_name.get(name.lower())

    def family(self, command: Listed) -> frozenset[str]:
        """The names that a rule for this command covers: its own and its subcommands'."""
        return frozenset((command.name, *(sub.name for sub in command.subcommands.values())))

    def category(self, name: str) -> frozenset[str] | None:
        """The commands of a category, including all subcommands of its containers; None for an unknown category."""
        return self.names if name.lower() == "all" else self._by_category.get(name.lower())

    def members(self, category: str) -> list[str] | None:
        """The commands that are directly in a category (ACL CAT), or None."""
        if category.lower() not in self._by_category:
            return None
        return [command.name for command in self._by_name.values() if category.lower() in command.categories]
