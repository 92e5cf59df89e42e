"""The users of a node: created, changed and deleted by rules, and loaded from and saved to ACL files."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import filterfalse
from sys import getsizeof
from typing import Final

from ..config.hints import NO_BREAK
from ..utf8 import to_bytes, to_text
from .catalog import Catalog
from .roles import Roles, is_about_roles
from .rules import UNKNOWN, RuleFault, Unmatched, apply, is_name, joined
from .selector import Selector
from .user import User, unknown_user

DEFAULT: Final = b"default"
#: About what these take beside their text, in bytes. A rule is a password, a pattern or a command rule.
_USER_BYTES: Final = 400
_SELECTOR_BYTES: Final = 500
_RULE_BYTES: Final = 300


def _hint(word: bytes) -> str:
    """A hint about a common mistake in a line that starts with ``word``."""
    return " (a no-break space does not separate arguments)" if to_bytes(NO_BREAK) in word else ""


class FileFault(Exception):
    """An invalid ACL file. ``str()`` lists all errors on one line."""


class Users:
    """The users by name. ``default`` always exists and stays the same object."""

    __slots__ = ("_by_name", "_memory", "_open_channels", "catalog", "default", "in_files")

    def __init__(self, catalog: Catalog, open_channels: Callable[[], bool]) -> None:
        """``open_channels``: whether a new user may use all channels (``acl-pubsub-default``)."""
        self.catalog = catalog
        self._open_channels = open_channels
        self.default = self.first()
        self._by_name: dict[bytes, User] = {DEFAULT: self.default}
        self._memory: int | None = None  #: None after a change
        self.in_files: set[bytes] = set()  #: the users that the node's own files will define at its next start

    def first(self) -> User:
        """The unconfigured default user: enabled, without a password, and with all permissions."""
        return self.changed(self.new(DEFAULT), (b"on", b"nopass", b"~*", b"&*", b"+@all"))

    def new(self, name: bytes) -> User:
        """A new, unregistered user without permissions."""
        return User(name, all_channels=self._open_channels())

    # ---- checking

    def get(self, name: bytes) -> User | None:
        """The user of that name."""
        return self._by_name.get(name)

    def __iter__(self) -> Iterator[User]:
        """All users, by name."""
        return iter([self._by_name[name] for name in sorted(self._by_name)])

    def authenticated(self, name: bytes, password: bytes) -> User | None:
        """The user with this name and password. An unknown name takes as long as a wrong password."""
        user = self._by_name.get(name)
        return user if (user or unknown_user()).accepts(password) else None

    def memory(self) -> int:
        """An estimate of the bytes of all users but the default one. Adding them up is needed only after a change."""
        if self._memory is None:
            users = [user for user in self._by_name.values() if user is not self.default]
            selectors = [selector for user in users for selector in user.selectors]
            rules = [rule for each in selectors for rule in (*each.keys, *each.channels, *each.rules)]
            self._memory = (
                sum(_USER_BYTES + len(user.name) + _RULE_BYTES * len(user.passwords) for user in users)
                + _SELECTOR_BYTES * len(selectors)
                + sum(_RULE_BYTES + len(rule) for rule in rules)
                + sum({id(each.allowed): getsizeof(each.allowed) for each in selectors}.values())
            )
        return self._memory

    # ---- changing

    def changed(self, user: User, rules: Iterable[bytes]) -> User:
        """A copy of a user, changed by rules. Raises RuleFault."""
        made = User(user.name)
        made.become(user)
        for rule in rules:
            apply(made, rule, self.catalog, open_channels=self._open_channels())
        return made

    def planned(self, name: bytes, words: Sequence[bytes]) -> User:
        """The existing or new user as these rules would leave it. Changes nothing. Raises RuleFault and Unmatched."""
        return self.changed(self._by_name.get(name) or self.new(name), joined(words))

    def settle(self, planned: User) -> User:
        """Apply the result of ``planned`` and return the live user object."""
        self._memory = None
        user = self._by_name.setdefault(planned.name, planned)
        if user is not planned:
            user.become(planned)
        return user

    def use_catalog(self, catalog: Catalog) -> None:
        """Apply the command rules of all users to another set of commands. Raises RuleFault if a rule names a command
        or category that is not in it, and then nothing is changed."""
        allowed: dict[Selector, frozenset[str]] = {}
        for selector in (selector for user in self for selector in user.selectors):
            trial = User(b"")
            for rule in selector.command_rules():
                apply(trial, to_bytes(rule), catalog, open_channels=False)
            allowed[selector] = trial.root.allowed
        self.catalog = catalog
        for user in self:
            for selector in user.selectors:
                selector.allowed = allowed[selector]
            user.refresh(catalog.names)

    def default_with(self, password: bytes) -> User:
        """The default user as ``requirepass`` would leave it: with this one password; empty: it needs none."""
        return self.changed(self.default, (b"resetpass", b">" + password) if password else (b"nopass",))

    def set_default_password(self, password: bytes) -> None:
        """Apply ``requirepass``."""
        self.settle(self.default_with(password))

    def remove(self, name: bytes) -> User | None:
        """Delete a user and return it; None if it does not exist."""
        self._memory = None
        return self._by_name.pop(name, None)

    def replace(self, users: Iterable[User]) -> None:
        """Replace all users. If ``default`` is not among them, it is reset."""
        by_name = {user.name: user for user in users}
        self.default.become(by_name.pop(DEFAULT) if DEFAULT in by_name else self.first())
        self._by_name = {DEFAULT: self.default, **by_name}
        self._memory = None

    # ---- lines

    def lines(self) -> list[str]:
        """A line for each user, as files hold them."""
        return [user.line() for user in self]

    def new_roles(self) -> Roles:
        """An empty collection for the roles of a file."""
        return Roles(self.catalog, open_channels=self._open_channels())

    def read(self, text: str, source: str) -> list[User]:
        """The users of an ACL file's text. Raises FileFault; nothing is changed."""
        found: dict[bytes, User] = {}
        faults: list[str] = []
        roles = self.new_roles()
        lines = [to_bytes(line.strip(" \t\r\n")).split(b" ") for line in text.split("\n")]
        for number, words in sorted(enumerate(lines, start=1), key=lambda line: line[1][0] != b"role"):
            if words[0] == b"role" and len(words) > 1:
                try:
                    roles.declare(*words[1:])
                except RuleFault as fault:
                    faults.append(f"{source}:{number}: {fault.reason}. ")
            elif words != [b""] and not words[0].startswith(b"#"):
                user = self._read_line(words, f"{source}:{number}", number, found, faults, roles)
                if user is not None:
                    found[user.name] = user
        if faults:
            advice = "WARNING: ACL errors detected, no change to the previously active ACL rules was performed"
            raise FileFault("".join(faults) + advice)
        return list(found.values())

    def _read_line(
        self, words: list[bytes], where: str, number: int, found: dict[bytes, User], faults: list[str], roles: Roles
    ) -> User | None:
        if words[0] != b"user" or len(words) < 2:
            faults.append(f"{where} should start with user keyword followed by the username{_hint(words[0])}. ")
            return None
        name = words[1]
        if not is_name(name):
            faults.append(f"{where}: username '{to_text(name)}' contains invalid characters. ")
            return None
        if name in found:
            faults.append(f"WARNING: Duplicate user '{to_text(name)}' found on line {number}. ")
            return None
        try:
            rules = joined(words[2:])
        except Unmatched:
            faults.append(f"{where}: Unmatched parenthesis in selector definition.")
            return None
        user = self.new(name)
        reported = False  # quote the rule only for unknown names, since it may be a password; report other errors once
        rules = [rule.strip(b"\t\r\n") for rule in rules]
        for rule in filterfalse(is_about_roles, rules):
            try:
                apply(user, rule, self.catalog, open_channels=self._open_channels())
            except RuleFault as fault:
                if fault.reason == UNKNOWN:
                    faults.append(f"{where}: Error in applying operation '{to_text(rule)}': {fault.reason}. ")
                elif not reported:
                    faults.append(f"{where}: {fault.reason}. ")
                    reported = True
        try:
            roles.grant(user, rules)
        except RuleFault as fault:
            faults.append(f"{where}: {fault.reason}. ")
        return user

    def declare(self, line: Sequence[str], found: dict[bytes, User], roles: Roles | None = None) -> None:
        """Add the user of a configuration line (the words after ``user``) to those ``found`` before. Raises
        RuleFault.
        """
        name, *words = (to_bytes(word) for word in line)
        if name in found:
            raise RuleFault(name, "Duplicate user found. A user can only be defined once in config files")
        if not is_name(name):
            raise RuleFault(name, "Spaces not allowed in ACL usernames")
        try:
            rules = joined(words)
        except Unmatched as fault:
            raise RuleFault(fault.word, "Unmatched parenthesis in selector definition") from None
        own = list(filterfalse(is_about_roles, rules))
        user = self.changed(self.new(name), [b"reset", *own] if name == DEFAULT else own)
        (roles or self.new_roles()).grant(user, rules)
        found[name] = user
