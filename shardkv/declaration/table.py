"""The commands that one engine serves: the core's and those of its modules."""

from collections.abc import Mapping

from ..acl.catalog import Catalog
from .spec import CATEGORIES, Command


class CommandTable(dict[str, Command]):
    """Commands by lower-case name (``get``, ``client|list``). It is never changed and holds no counters, so engines
    with the same modules share one."""

    __slots__ = ("catalog", "categories", "listed", "spellings", "top")

    def __init__(self, commands: Mapping[str, Command]) -> None:
        super().__init__(commands)
        used = {category for command in self.values() for category in command.categories}
        self.categories = (*CATEGORIES, *sorted(used.difference(CATEGORIES)))  #: for ACL
        self.listed = tuple(command for command in self.values() if not command.internal)  #: what COMMAND shows
        self.top = tuple(command for command in self.listed if command.parent is None)
        self.catalog = Catalog(self.values(), self.categories)
        #: commands and containers by their name in lower and in upper case
        self.spellings = {
            spelling.encode(): command
            for name, command in self.items()
            if command.parent is None
            for spelling in (name, name.upper())
        }
