"""What a shard must remember of transactions across shards: its locks, the replies of the steps that it has run, and
the records of the transactions that it coordinates.

Each change is an *entry*. Entries reach the AOF and the replicas in one MULTI with the effects of the steps, and a
snapshot has the entries that rebuild the ledger. Redis ignores both forms.
"""

from collections import OrderedDict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

import msgpack

from ...values.corruption import Malformed
from ..batch_time import BatchTime
from .locks import Hold, Locks

#: The AUX field of a snapshot, and the option of REPLCONF.
FIELD: Final = b"shardkv-transactions"
#: How many ended transactions are remembered.
ENDED_MAX: Final = 16_384

# An entry is its kind, the transaction, and the arguments of the method that makes it.
_HOLD, _STEP, _FREE, _RECORD, _GRANT, _END, _NAME = range(7)


@dataclass(slots=True)
class Stored:
    """The record of a transaction. ``engine/cluster/transactions/record.py`` knows what is in it."""

    grants: dict[int, int]  #: by anchor
    values: list[Any]
    named: dict[str, Any] = field(default_factory=dict)

    def entries(self, id: bytes) -> list[Sequence[Any]]:
        """The entries that store it. A reader ignores those of an unknown kind."""
        return [(_RECORD, id, self.grants, self.values), (_NAME, id, self.named)]


def replicated(packed: bytes) -> list[bytes]:
    """The request that applies entries. An ACK from a primary gets no reply and no error."""
    return [b"REPLCONF", b"ACK", b"0", FIELD, packed]


def unpack(packed: bytes) -> Any:
    """Decode entries, or the reply of a step. Raises Malformed."""
    try:
        return msgpack.unpackb(packed, strict_map_key=False)
    except (ValueError, TypeError) as error:
        raise Malformed(f"invalid transaction data: {error}") from None


class Ledger:
    """The ledger of one node."""

    def __init__(self, locks: Locks, time: BatchTime) -> None:
        self._locks = locks
        self._time = time
        self.records: dict[bytes, Stored] = {}
        #: Transactions that had locks on demand. One whose end a failover has lost must not get them a second time.
        self.ended: OrderedDict[bytes, None] = OrderedDict()
        self.generation = 0  #: how often other data have replaced the node's
        self.entries: list[Sequence[Any]] = []  #: not yet propagated
        self._fresh: set[bytes] = set()  #: transactions that only ``entries`` know of

    def __bool__(self) -> bool:
        return bool(self.records or self._locks.holds)

    # ---- changes

    def hold(self, hold: Hold, keys: Sequence[bytes], whole: bool) -> None:
        """Lock keys."""
        if hold.logged:
            if hold.id not in self._locks.holds:
                self._fresh.add(hold.id)
            self.entries.append((_HOLD, hold.id, hold.home, hold.anchor, hold.grant, hold.on_demand, keys, whole))
        self._locks.take(hold, keys, whole)

    def step(self, hold: Hold, number: int, checksum: int, reply: bytes) -> None:
        """Remember the reply of a step."""
        if hold.logged:
            hold.replies[number] = (checksum, reply)
            self.entries.append((_STEP, hold.id, number, checksum, reply))

    def free(self, hold: Hold) -> None:
        """Release a transaction's locks."""
        self._locks.free(hold)
        if hold.on_demand and hold.replies:
            self.ended[hold.id] = None
            if len(self.ended) > ENDED_MAX:
                self.ended.popitem(last=False)
        if hold.id in self._fresh and hold.id not in self.records:  # its effects are atomic without any entry
            self.entries = [entry for entry in self.entries if entry[1] != hold.id]
        elif hold.logged:
            self.entries.append((_FREE, hold.id))

    def record(self, id: bytes, record: Stored) -> None:
        """A transaction is about to write: from now on it has to be completed."""
        self.records[id] = record
        self.entries += record.entries(id)

    def grant(self, id: bytes, anchor: int, grant: int) -> None:
        """Add a shard to a record."""
        self.records[id].grants[anchor] = grant
        self.entries.append((_GRANT, id, anchor, grant))

    def amend(self, id: bytes, **named: Any) -> None:
        """Change named fields of a record."""
        self.records[id].named.update(named)
        self.entries.append((_NAME, id, named))

    def end(self, id: bytes) -> None:
        """A transaction is complete."""
        del self.records[id]
        self.entries.append((_END, id))

    def take_entries(self) -> list[Sequence[Any]]:
        """The changes since the last call."""
        entries, self.entries = self.entries, []
        self._fresh.clear()
        return entries

    # ---- snapshots, the AOF and replicas

    def packed(self) -> bytes:
        """The entries that rebuild the ledger."""
        packed: bytes = msgpack.packb(list(self._contents()))
        return packed

    def _contents(self) -> Iterator[Sequence[Any]]:
        for id, hold in self._locks.holds.items():
            if hold.logged:
                yield (
                    _HOLD,
                    id,
                    hold.home,
                    hold.anchor,
                    hold.grant,
                    hold.on_demand,
                    hold.keys,
                    self._locks.whole is hold,
                )
                yield from ((_STEP, id, number, *logged) for number, logged in hold.replies.items())
        for id, record in self.records.items():
            yield from record.entries(id)

    def apply(self, packed: bytes) -> None:
        """Repeat the changes of a primary, an AOF or a snapshot. Raises Malformed."""
        try:
            for kind, id, *arguments in unpack(packed):
                self._apply(kind, id, arguments)
        except (ValueError, TypeError) as error:
            raise Malformed(f"invalid transaction data: {error}") from None
        finally:
            self.take_entries()
            self._locks.publish()

    def _apply(self, kind: int, id: bytes, arguments: list[Any]) -> None:
        hold = self._locks.holds.get(id)
        if kind == _HOLD:
            home, anchor, grant, on_demand, keys, whole = arguments
            hold = hold or Hold(id, home, anchor, grant, self._time.now, True)
            hold.on_demand = on_demand
            self.hold(hold, keys, whole)
        elif kind == _STEP and hold is not None:
            self.step(hold, *arguments)
        elif kind == _FREE and hold is not None:
            self.free(hold)
        elif kind == _RECORD:
            grants, values = arguments
            self.record(id, Stored(dict(grants), list(values)))
        elif kind == _NAME and id in self.records:
            self.records[id].named.update(*arguments)
        elif kind == _GRANT and id in self.records:
            self.grant(id, *arguments)
        elif kind == _END and id in self.records:
            self.end(id)

    def replace(self, packed: bytes | None = None) -> None:
        """Other data replace the node's, with these entries. Raises Malformed."""
        for hold in list(self._locks.holds.values()):
            self._locks.free(hold)
        self.records.clear()
        self.generation += 1
        self.apply(packed or msgpack.packb(()))
