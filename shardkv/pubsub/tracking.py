"""Client-side caching: tracks which clients may have cached a key and must receive its invalidation.

This module does no I/O: clients are IDs, and methods return the clients to notify. *Default* mode tracks each key that
a client reads until it next changes. *Broadcast* mode stores only prefixes, and collects changed keys until the end of
the round (``broadcasts``).
"""

from collections import OrderedDict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from sys import getsizeof
from typing import Final

from ..errors import ReplyError
from ..extensions import SharedField
from ..utf8 import to_text

#: The bytes of a key's object without its text.
KEY_BYTES: Final = 40
#: Those of the dict for a key's first two readers.
TWO_READERS: Final = getsizeof({1: None, 2: None})


@dataclass(slots=True)
class Tracking:
    """How one client is tracked. A session has one of these while tracking is on."""

    redirect: int = 0  #: the client that gets the messages instead, 0: none
    broadcast: SharedField[bool] = False
    optin: SharedField[bool] = False  #: track only after CLIENT CACHING YES
    optout: bool = False  #: do not track after CLIENT CACHING NO
    noloop: bool = False  #: no invalidations for the client's own writes
    caching: bool = False  #: CLIENT CACHING was given for the next command
    broken: bool = False  #: the client that should get the messages is gone
    prefixes: dict[bytes, None] = field(default_factory=dict)
    prefixes_bytes: int = 0  #: total length of the prefixes

    @property
    def remembers(self) -> bool:
        """Whether the current command's keys should be tracked."""
        if self.broadcast:
            return False
        return self.caching if self.optin else not (self.optout and self.caching)

    @property
    def flags(self) -> list[bytes]:
        """The flags for CLIENT TRACKINGINFO."""
        found = [
            (b"on", True),
            (b"bcast", self.broadcast),
            (b"optin", self.optin),
            (b"caching-yes", self.optin and self.caching),
            (b"optout", self.optout),
            (b"caching-no", self.optout and self.caching),
            (b"noloop", self.noloop),
            (b"broken_redirect", self.broken),
        ]
        return [name for name, holds in found if holds]


@dataclass(slots=True)
class _Prefix:
    """A broadcast prefix: its clients, and the keys changed in this round with their last writer (0: none)."""

    clients: dict[int, None] = field(default_factory=dict)
    changed: dict[bytes, int] = field(default_factory=dict)


class InvalidationTable:
    """All tracking of one node. ``clients`` maps the ID of each tracked client to its settings."""

    __slots__ = ("_bytes", "_prefixes", "_readers", "clients", "items")

    def __init__(self) -> None:
        self.clients: dict[int, Tracking] = {}
        self.items: SharedField[int] = 0  #: pairs of a key and a client that has read it
        # A single reader is stored as a bare ID. Most keys have only one, and a dict would be larger than the key.
        self._readers: SharedField[OrderedDict[bytes, int | dict[int, None]]] = OrderedDict()
        self._bytes: SharedField[int] = 0  #: of its keys and values
        self._prefixes: SharedField[dict[bytes, _Prefix]] = {}

    def __bool__(self) -> bool:
        """Whether a key change could cause an invalidation."""
        return bool(self.clients or self._readers)

    @property
    def keys(self) -> int:
        """How many keys are tracked."""
        return len(self._readers)

    @property
    def prefixes(self) -> int:
        """How many prefixes are broadcast."""
        return len(self._prefixes)

    def memory(self) -> int:
        """The bytes of the tracked keys with their readers. Prefixes count as memory of their clients."""
        return getsizeof(self._readers) + self._bytes if self._readers else 0

    # ---- on and off

    def turn_on(self, client: int, requested: Tracking, prefixes: Sequence[bytes]) -> Tracking:
        """Enable or change a client's tracking. ``requested`` has the new settings, ``prefixes`` are added to those
        it has (none at all: every key).

        Returns the resulting settings. Raises ReplyError for incompatible options.
        """
        held = self.clients.get(client)
        _refuse_mismatch(held, requested, prefixes)
        if requested.broadcast:
            _refuse_overlap(held, prefixes)
        if held is None:
            held = self.clients[client] = requested
        else:
            held.redirect, held.noloop, held.broken = requested.redirect, requested.noloop, False
            held.optin, held.optout = requested.optin, requested.optout
        if held.broadcast:
            for prefix in prefixes or (b"",):
                if prefix not in held.prefixes:
                    held.prefixes[prefix] = None
                    held.prefixes_bytes += len(prefix)
                self._prefixes.setdefault(prefix, _Prefix()).clients[client] = None
        return held

    def turn_off(self, client: int) -> None:
        """Disable tracking for a client. Its keys stay in the table, in case it enables tracking again."""
        held = self.clients.pop(client, None)
        if held is None:
            return
        for prefix in held.prefixes:
            state = self._prefixes[prefix]
            del state.clients[client]
            if not state.clients:
                del self._prefixes[prefix]

    def disconnect(self, client: int) -> None:
        """Remove a disconnected client. The table is cleared when the last one leaves."""
        self.turn_off(client)
        if not self.clients:
            self._clear()

    # ---- reading

    def remember(self, client: int, keys: Iterable[bytes]) -> None:
        """A client in default mode has read these keys."""
        readers = self._readers
        for key in keys:
            held = readers.get(key)
            if held is None:
                readers[key] = client
                self._bytes += KEY_BYTES + len(key)
            elif isinstance(held, int):
                if held == client:
                    continue
                readers[key] = {held: None, client: None}
                self._bytes += TWO_READERS
            elif client in held:
                continue
            else:
                before = held.__sizeof__()
                held[client] = None
                self._bytes += held.__sizeof__() - before
            self.items += 1

    def overflow(self, most: int) -> list[tuple[bytes, list[int]]]:
        """Evict the oldest keys until ``most`` are left (0: no limit). Gives each key with the clients to notify."""
        forgotten = []
        while most and len(self._readers) > most:
            key, held = self._readers.popitem(last=False)
            forgotten.append((key, self._concerned(key, held, 0)))
        return forgotten

    # ---- changes

    def changed(self, key: bytes, writer: int, running: int) -> tuple[list[int], bool]:
        """Record a key change. Returns the clients to notify now, and whether it is the round's first broadcast.

        ``writer`` is the client that changed it, 0 for a key that expired or was evicted; ``running`` the client whose
        command that happened in, 0 for none.
        """
        first = False
        for prefix, state in self._prefixes.items():
            if key.startswith(prefix):
                first = first or not state.changed
                state.changed[key] = writer
        held = self._readers.pop(key, None)
        return ([] if held is None else self._concerned(key, held, running)), first

    def flushed(self) -> list[int]:
        """Keys were deleted in bulk: every tracked client must clear its cache."""
        self._clear()
        return list(self.clients)

    def broadcasts(self) -> list[tuple[int, list[bytes]]]:
        """Collect the round's broadcasts: the clients and keys for each prefix."""
        due: list[tuple[int, list[bytes]]] = []
        for _, state in sorted(self._prefixes.items()):
            if not state.changed:
                continue
            keys = sorted(state.changed)
            for client in state.clients:
                if self.clients[client].noloop:
                    foreign = [key for key in keys if state.changed[key] != client]
                    if foreign:
                        due.append((client, foreign))
                else:
                    due.append((client, keys))
            state.changed = {}
        return due

    @property
    def awaiting(self) -> int | None:
        """Any client with a pending broadcast, or None."""
        for state in self._prefixes.values():
            if state.changed:
                return next(iter(state.clients))
        return None

    def _concerned(self, key: bytes, held: int | dict[int, None], running: int) -> list[int]:
        """The readers of a removed key that must be notified."""
        readers = [held] if isinstance(held, int) else list(held)
        self.items -= len(readers)
        self._bytes -= _weight(key, held)
        found = []
        for client in readers:
            tracking = self.clients.get(client)
            # Skip clients that have since switched to broadcast mode.
            if tracking is not None and not tracking.broadcast and not (tracking.noloop and client == running):
                found.append(client)
        return found

    def _clear(self) -> None:
        self._readers = OrderedDict()
        self.items = self._bytes = 0

    def check(self) -> None:
        """Assert the invariants."""
        assert self.items == sum(1 if isinstance(held, int) else len(held) for held in self._readers.values())
        assert all(not isinstance(held, dict) or len(held) > 1 for held in self._readers.values())
        assert self._bytes == sum(_weight(key, held) for key, held in self._readers.items())
        pairs = {(client, prefix) for prefix, state in self._prefixes.items() for client in state.clients}
        assert pairs == {(client, prefix) for client, tracking in self.clients.items() for prefix in tracking.prefixes}
        assert all(state.clients for state in self._prefixes.values())
        assert all(bool(tracking.prefixes) == tracking.broadcast for tracking in self.clients.values())


def _weight(key: bytes, held: int | dict[int, None]) -> int:
    return KEY_BYTES + len(key) + (0 if isinstance(held, int) else getsizeof(held))


def _refuse_mismatch(held: Tracking | None, requested: Tracking, prefixes: Sequence[bytes]) -> None:
    if prefixes and not requested.broadcast:
        raise ReplyError("ERR PREFIX option requires BCAST mode to be enabled")
    if held is not None and held.broadcast != requested.broadcast:
        raise ReplyError(
            "ERR You can't switch BCAST mode on/off before disabling tracking for this client, and then re-enabling it "
            "with a different mode."
        )
    if requested.broadcast and (requested.optin or requested.optout):
        raise ReplyError("ERR OPTIN and OPTOUT are not compatible with BCAST")
    if requested.optin and requested.optout:
        raise ReplyError("ERR You can't specify both OPTIN mode and OPTOUT mode")
    if held is not None and ((requested.optin and held.optout) or (requested.optout and held.optin)):
        raise ReplyError(
            "ERR You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, and then re-enabling it "
            "with a different mode."
        )


def _refuse_overlap(held: Tracking | None, prefixes: Sequence[bytes]) -> None:
    existing = sorted(held.prefixes) if held is not None else []
    ordered = sorted([*existing, *prefixes])
    involved: set[bytes] = set()
    shortest = None  # in order, the prefixes that begin with one follow it directly
    for prefix in ordered:
        if shortest is not None and prefix.startswith(shortest):
            involved |= {shortest, prefix}
        else:
            shortest = prefix
    existing, prefixes = ([prefix for prefix in given if prefix in involved] for given in (existing, prefixes))
    for place, prefix in enumerate(prefixes):
        for other in existing:
            if _overlap(prefix, other):
                raise _overlapping(prefix, "an existing prefix", other)
        for other in prefixes[place + 1 :]:
            if _overlap(prefix, other):
                raise _overlapping(prefix, "another provided prefix", other)


def _overlap(one: bytes, other: bytes) -> bool:
    return one.startswith(other) or other.startswith(one)


def _overlapping(prefix: bytes, kind: str, other: bytes) -> ReplyError:
    first, second = (to_text(word) for word in (prefix, other))
    return ReplyError(
        f"ERR Prefix '{first}' overlaps with {kind} '{second}'. Prefixes for a single client must not overlap."
    )
