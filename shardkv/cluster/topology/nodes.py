"""The record of a cluster node, its flags, and slot sets as bitmaps.

A slot set is an ``int`` whose bit ``n`` stands for slot ``n``. Comparison, union and intersection, which the bus needs
constantly, take well under a microsecond for any number of slots.
"""

from collections.abc import Iterable, Iterator, Sized
from dataclasses import dataclass, replace
from functools import lru_cache
from itertools import chain
from typing import Final, NamedTuple

type NodeId = str
"""40 hexadecimal digits."""

SLOTS: Final = 16384
ALL_SLOTS: Final = (1 << SLOTS) - 1
BITMAP_BYTES: Final = SLOTS // 8
#: With more slots, it is faster to write a bitmap as binary digits than bit by bit.
_MANY_SLOTS: Final = 1000

# Plain ints, with Redis's values, since the bus carries them and tests them in its inner loops (``enum.Flag`` is 20
# times slower).
MASTER: Final = 1
SLAVE: Final = 2
PFAIL: Final = 4
FAIL: Final = 8
MYSELF: Final = 16
HANDSHAKE: Final = 32
NOADDR: Final = 64
MIGRATE_TO: Final = 256
NOFAILOVER: Final = 512
FAILING: Final = PFAIL | FAIL
UNKNOWN_YET: Final = HANDSHAKE | NOADDR

FLAG_NAMES: Final[dict[int, str]] = {
    MYSELF: "myself",
    MASTER: "master",
    SLAVE: "slave",
    PFAIL: "fail?",
    FAIL: "fail",
    HANDSHAKE: "handshake",
    NOADDR: "noaddr",
    NOFAILOVER: "nofailover",
}
"""Names in the order in which CLUSTER NODES lists them. MIGRATE_TO is not shown."""


class Location(NamedTuple):
    """The address of a node, with all its ports."""

    ip: str
    port: int
    tls_port: int
    bus_port: int


@dataclass(frozen=True, slots=True)
class Node:
    """A node's shared, persisted state. Liveness is kept outside the view (``peers.py``).

    ``port`` is the plain client port, ``tls_port`` the one for TLS clients (0: none). ``ip`` is empty while unknown. A
    replica holds no ``slots`` and names its ``primary`` (None also while its primary is not known yet).
    """

    id: NodeId
    ip: str = ""
    port: int = 0
    bus_port: int = 0
    tls_port: int = 0
    hostname: str = ""
    human_nodename: str = ""
    shard_id: str = ""
    flags: int = MASTER
    primary: NodeId | None = None
    config_epoch: int = 0
    slots: int = 0
    zone: str = ""  #: availability zone, for clients that prefer nearby nodes
    endpoint_port: int = 0  #: 0: it has none (``front.py``)
    replica_port: int = 0  #: likewise. It is not in nodes.conf
    metrics_port: int = 0  #: 0: it has none, or has not been heard yet. It is not in nodes.conf either
    last_location: Location | None = None  #: with NOADDR: where it was until another node answered there

    @property
    def is_primary(self) -> bool:
        """Whether it is flagged master (with or without slots)."""
        return bool(self.flags & MASTER)

    @property
    def is_replica(self) -> bool:
        """Whether it is flagged slave."""
        return bool(self.flags & SLAVE)

    @property
    def owns_slots(self) -> bool:
        """Whether it is a primary with slots."""
        return bool(self.flags & MASTER and self.slots)

    votes = owns_slots
    """Whether it counts for majorities in a cluster without a voter list; see ``ClusterView.votes``."""

    @property
    def failing(self) -> bool:
        """Whether a majority has marked it FAIL."""
        return bool(self.flags & FAIL)

    @property
    def address(self) -> str:
        """For log lines: ``ip:port``."""
        return f"{self.ip}:{self.port}"

    @property
    def location(self) -> Location:
        """Where it is, or else where it was last known to be."""
        return self.last_location or Location(self.ip, self.port, self.tls_port, self.bus_port)

    @property
    def can_be_dialled(self) -> bool:
        """The nodes.conf of Redis, and of some releases, has no last location for a node with NOADDR."""
        return not self.flags & NOADDR or self.last_location is not None

    def without_address(self) -> Node:
        """This node after another one has answered at its address. Clients and replicas are no longer sent there."""
        last = self.location if self.location.ip else None
        return replace(self, flags=self.flags | NOADDR, ip="", port=0, tls_port=0, bus_port=0, last_location=last)

    @property
    def flag_text(self) -> str:
        """The flags as CLUSTER NODES writes them: ``myself,master``."""
        return _flag_text(self.flags)


class Leader(NamedTuple):
    """The primary that leads a shard, and the epoch of its election, which is 0 for the shard's first primary. Of two
    such records, the greater one wins (``leaders.py``)."""

    epoch: int
    node: NodeId


def bitmap_of(slots: Iterable[int]) -> int:
    """The set of these slots."""
    if isinstance(slots, Sized) and len(slots) > _MANY_SLOTS:
        digits, one = bytearray(b"0" * SLOTS), ord("1")
        for slot in slots:
            digits[slot] = one
        return int(digits[::-1], 2)
    bits = bytearray(BITMAP_BYTES)
    for slot in slots:
        bits[slot >> 3] |= 1 << (slot & 7)
    return int.from_bytes(bits, "little")


def bitmap_of_range(start: int, end: int) -> int:
    """The set of the slots from ``start`` to ``end``, both included."""
    return (1 << end + 1) - (1 << start)


def ranges_of(bitmap: int) -> Iterator[tuple[int, int]]:
    """The ranges (first, last) of a slot set, ascending. The cost depends on the number of ranges, not slots."""
    base = 0
    while bitmap:
        gap = (bitmap & -bitmap).bit_length() - 1
        bitmap >>= gap
        run = (~bitmap & (bitmap + 1)).bit_length() - 1
        bitmap >>= run
        yield base + gap, base + gap + run - 1
        base += gap + run


@lru_cache(maxsize=256)
def _flag_text(flags: int) -> str:
    return ",".join(name for flag, name in FLAG_NAMES.items() if flags & flag) or "noflags"


@lru_cache(maxsize=256)
def ranges_text(bitmap: int) -> str:
    """A set of slots as CLUSTER NODES and nodes.conf list it, each range after a space."""
    return "".join(f" {first}" if first == last else f" {first}-{last}" for first, last in ranges_of(bitmap))


def slots_of(bitmap: int) -> tuple[int, ...]:
    """The members of a set of slots, ascending."""
    return tuple(chain.from_iterable(range(start, end + 1) for start, end in ranges_of(bitmap)))


def pack_bitmap(bitmap: int) -> bytes:
    """A set of slots as the 2048 bytes of a header."""
    return bitmap.to_bytes(BITMAP_BYTES, "little")


@lru_cache(maxsize=2048)  # a node's consecutive headers usually have the same slots
def unpack_bitmap(packed: bytes) -> int:
    """The slot set in a header. Bits beyond the last slot are ignored."""
    return int.from_bytes(packed[:BITMAP_BYTES], "little")
