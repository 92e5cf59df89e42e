"""The roles in the ACL and configuration files of Valkey 9.2.

Valkey allows a request if any selector of the user or of its roles does. So each user gets copies of its roles'
selectors when the file is read, and the roles themselves are not kept.
"""

from collections.abc import Sequence

from ..utf8 import to_text
from .catalog import Catalog
from .rules import UNKNOWN, RuleFault, Unmatched, joined, selectors_of
from .selector import Selector
from .user import User


def is_about_roles(rule: bytes) -> bool:
    return rule.lower() == b"resetroles" or rule.lower().startswith(b"role=")


class Roles:
    """The roles of one file."""

    def __init__(self, catalog: Catalog, *, open_channels: bool) -> None:
        self._catalog = catalog
        self._open_channels = open_channels
        self._selectors: dict[bytes, list[Selector]] = {}

    def declare(self, name: bytes, *words: bytes) -> None:
        """Add the role of a line. Raises RuleFault."""
        try:
            if name in self._selectors:
                raise RuleFault(name, "It is defined twice")
            self._selectors[name] = selectors_of(joined(words), self._catalog, open_channels=self._open_channels)
        except Unmatched:
            raise RuleFault(name, f"Error in role '{to_text(name)}': Unmatched parenthesis") from None
        except RuleFault as fault:
            rule = f": '{to_text(fault.word)}'" if fault.reason == UNKNOWN else ""  # Another rule may be a password.
            raise RuleFault(name, f"Error in role '{to_text(name)}': {fault.reason}{rule}") from None

    def grant(self, user: User, rules: Sequence[bytes]) -> None:
        """Give a user the roles that the last of its rules about them names. Raises RuleFault."""
        last = next((rule for rule in reversed(rules) if is_about_roles(rule) or rule.lower() == b"reset"), b"")
        _, has_names, names = last.partition(b"=")
        for name in dict.fromkeys(names.split(b",") if has_names else ()):
            if name not in self._selectors:
                raise RuleFault(last, f"The role '{to_text(name)}' is not defined")
            user.selectors += map(Selector.copy, self._selectors[name])
        user.refresh(self._catalog.names)
