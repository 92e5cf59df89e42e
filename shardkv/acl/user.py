"""An ACL user: its status, passwords and permissions."""

from collections.abc import Iterable, Sequence
from hashlib import sha256
from hmac import compare_digest
from typing import Final

from ..extensions import SharedField
from ..utf8 import to_text
from .selector import READ, Reason, Selector, Use

#: A dummy hash to compare with, so that an unknown user takes as long as a wrong password.
_DUMMY_HASH: Final = "0" * 64


def hashed(password: bytes) -> str:
    """The stored form of a password: SHA-256 in hexadecimal."""
    return sha256(password).hexdigest()


class User:
    """One user. Changed by ``rules`` only, after which ``refresh`` must be called."""

    __slots__ = (
        "enabled",
        "grants",
        "name",
        "needs_no_password",
        "passwords",
        "sanitizes",
        "selectors",
        "unrestricted",
    )

    def __init__(self, name: bytes, *, all_channels: bool = False) -> None:
        self.name = name
        self.enabled = False
        self.needs_no_password = False
        self.sanitizes = True  #: the sanitize-payload flag; RESTORE always validates
        self.passwords: dict[str, None] = {}
        self.selectors = [Selector(all_channels=all_channels)]
        self.unrestricted: SharedField[bool] = False  #: has all permissions, so checks are skipped
        self.grants: SharedField[dict[object, object]] = {}  #: the fast path's cache of permissions by command

    @property
    def root(self) -> Selector:
        """The selector that rules outside parentheses change."""
        return self.selectors[0]

    def become(self, other: User) -> None:
        """Copy everything but the name in place, so that connected clients are affected at once."""
        self.enabled = other.enabled
        self.needs_no_password = other.needs_no_password
        self.sanitizes = other.sanitizes
        self.passwords = dict(other.passwords)
        self.selectors = [selector.copy() for selector in other.selectors]
        self.unrestricted = other.unrestricted
        self.grants.clear()

    def refresh(self, every_command: frozenset[str]) -> None:
        """Recompute ``unrestricted``."""
        self.grants.clear()
        self.unrestricted = any(
            selector.all_keys and selector.all_channels and selector.allowed >= every_command
            for selector in self.selectors
        )

    @property
    def is_passwordless(self) -> bool:
        """Whether the user is enabled and needs no password."""
        return self.enabled and self.needs_no_password

    def accepts(self, password: bytes) -> bool:
        """Check a password in constant time."""
        digest = hashed(password)
        matches = False
        for held in self.passwords or (_DUMMY_HASH,):
            matches |= compare_digest(held, digest)
        return self.enabled and (self.needs_no_password or (matches and bool(self.passwords)))

    # ---- permissions

    def refuses(
        self,
        command: str,
        open_to_all: bool,
        words: Sequence[bytes],
        keys: Sequence[Use] = (),
        channels: Sequence[Use] = (),
    ) -> tuple[Reason, int] | None:
        """None if a selector allows the request; otherwise the reason and the position of the offending word."""
        furthest = (Reason.COMMAND, 0)
        for selector in self.selectors:
            refusal = selector.refuses(command, open_to_all, words, keys, channels)
            if refusal is None:
                return None
            furthest = max(furthest, refusal)
        return furthest

    def readable(self, keys: list[bytes]) -> list[bytes]:
        """Those of the keys that some selector allows to read. If it allows all keys, this is the same list."""
        if any(selector.reads_every_key for selector in self.selectors):
            return keys
        return [key for key in keys if any(selector.allows_key(key, READ) for selector in self.selectors)]

    @property
    def may_use_every_key(self) -> bool:
        """Whether no key's name is hidden from this user."""
        return any(selector.all_keys or b"*" in selector.keys for selector in self.selectors)

    def may_use(self, key: bytes) -> bool:
        """Whether some selector allows to read or to write a key. The user learns the names of no other keys."""
        return any(selector.allows_key(key, 0) for selector in self.selectors)

    def is_granted_by_name(self, command: str) -> bool:
        """Whether a rule allows this very command, rather than a category that has it."""
        return any(selector.rules.get(command) for selector in self.selectors)

    def reads_every_key_with(
        self, command: str, words: Sequence[bytes], keys: Sequence[Use], channels: Sequence[Use] = ()
    ) -> bool:
        """Whether one selector allows both the request and reading every key (SORT BY and GET)."""
        return self.unrestricted or any(
            selector.reads_every_key and selector.refuses(command, False, words, keys, channels) is None
            for selector in self.selectors
        )

    def keeps_subscriptions(self, channels: Iterable[bytes], patterns: Iterable[bytes]) -> bool:
        """Whether each of these subscriptions is still allowed by some selector."""
        return all(any(s.allows_channel(name, False) for s in self.selectors) for name in channels) and all(
            any(s.allows_channel(name, True) for s in self.selectors) for name in patterns
        )

    # ---- showing

    def flags(self) -> list[str]:
        """The user's flags as rule words."""
        words = ["on" if self.enabled else "off"]
        if self.needs_no_password:
            words.append("nopass")
        words.append("sanitize-payload" if self.sanitizes else "skip-sanitize-payload")
        return words

    def shown(self) -> str:
        """The rule words that make this user."""
        passwords = [f"#{digest}" for digest in self.passwords]
        more = [f"({selector.shown()})" for selector in self.selectors[1:]]
        return " ".join((*self.flags(), *passwords, self.root.shown(), *more))

    def line(self) -> str:
        """The user as a line of a file, or of ACL LIST."""
        return f"user {to_text(self.name)} {self.shown()}"


def unknown_user() -> User:
    """A stand-in for an unknown user, so that authentication fails in the same time."""
    return User(b"")
