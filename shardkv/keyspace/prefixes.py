"""A table of key prefixes whose lookups do not depend on how many it has."""

from collections import Counter
from collections.abc import Hashable, Iterator
from typing import Any, Final

#: Up to this many prefixes are compared one by one.
_FEW: Final = 16


class Prefixes:
    """Prefixes, each with its owners. A key is looked up once for each length that occurs."""

    __slots__ = ("_lengths", "_owners", "sieve")

    def __init__(self) -> None:
        self._owners: dict[bytes, dict[Hashable, None]] = {}
        self._lengths: Counter[int] = Counter()
        #: for ``startswith``: the prefixes if they are few, else the empty one; every covered key passes
        self.sieve: tuple[bytes, ...] = ()

    def __iter__(self) -> Iterator[bytes]:
        return iter(self._owners)

    def add(self, prefix: bytes, owner: Hashable = None) -> None:
        """Add a prefix for an owner."""
        if prefix not in self._owners:
            self._lengths[len(prefix)] += 1
        self._owners.setdefault(prefix, {})[owner] = None
        self._set_sieve()

    def discard(self, prefix: bytes, owner: Hashable = None) -> None:
        """Remove a prefix of an owner, if it is there."""
        owners = self._owners.get(prefix, {})
        if owner not in owners:
            return
        del owners[owner]
        if not owners:
            del self._owners[prefix]
            self._lengths -= Counter((len(prefix),))
            self._set_sieve()

    def _set_sieve(self) -> None:
        self.sieve = tuple(self._owners) if len(self._owners) <= _FEW else (b"",)

    @property
    def is_few(self) -> bool:
        """Whether only covered keys pass the ``sieve``."""
        return len(self._owners) <= _FEW

    def covers(self, key: bytes) -> bool:
        """Whether a key has one of the prefixes."""
        owners = self._owners
        if len(owners) <= _FEW:
            return key.startswith(self.sieve)
        for length in self._lengths:  # noqa: SIM110 - runs for every write
            if key[:length] in owners:
                return True
        return False

    def owners_of(self, key: bytes) -> dict[Any, None]:
        """The owners of the prefixes that a key has."""
        found: dict[Any, None] = {}
        for length in self._lengths:
            found.update(self._owners.get(key[:length], ()))
        return found
