"""Turns the keys of migrating slots, and the writes to them, into requests for the target.

The slots are copied one after another, between the clients' requests. At any time a key is in one of three states:

| state | the target has | a write to the key |
|---|---|---|
| not copied yet | nothing | needs nothing, because the copy will contain it |
| *current* | the key, once it has run the queued requests | is queued, as replicas get it |
| *outdated* | anything | needs nothing, because the key will be sent whole |

A write is queued only if it is *replayable* and all its keys are current, since only then it has the same effect on the
target. Otherwise the keys that it changes become outdated. Copies and writes share one queue, so the target applies
each write exactly once. That needs no fork, and the writes do not pile up during the copying.
"""

from collections import OrderedDict, deque
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

import msgpack

from ....cluster.topology.nodes import slots_of
from ....commands.cluster.migration.imported_writes import command_of, is_replayable
from ....commands.cluster.migration.usage import pack_usage
from ....commands.keys.links import linked_keys
from ....declaration.flags import KeyUse
from ....keyspace.eviction import Policy
from ....keyspace.slots import SLOT_COUNT, key_slot
from ....persist.rdb.packing import Packing
from ....persist.rdb.payload import dump_packed, sealed, with_blessing
from ....persist.rdb.writer import write_keys

if TYPE_CHECKING:
    from ....declaration.spec import Command
    from ....keyspace.database import Database
    from ....state.context import Context
    from ....state.session import Place

SYNCSLOTS: Final = (b"CLUSTER", b"SYNCSLOTS")
#: A request is full with this many bytes or items, and a step ends after as many. Both nodes then serve their clients.
#: An item is a write, a key that is sent by itself, or so many small keys.
REQUEST_BYTES: Final = 512 * 1024
REQUEST_ITEMS: Final = 500
_SMALL_KEYS_AN_ITEM: Final = 8
#: The most small keys in one payload.
BATCH_KEYS: Final = 256
#: A larger payload is sent key by key, so that no step takes long.
_BATCH_BYTES_MAX: Final = 1_000_000
#: About what a queued argument or an outdated key takes beside its text.
_WORD_BYTES: Final = 40
_KEY_BYTES: Final = 300
#: Commands that treat each of their keys by itself, with the number of words for one key.
_SEPARABLE: Final = {"del": 1, "unlink": 1, "mset": 2}

# The states of a slot. One that does not migrate is never copied.
_NOT_COPIED, _COPYING, _COPIED = range(3)


@dataclass(slots=True)
class _Request:
    head: tuple[bytes, ...]
    arguments: list[bytes]
    size: int = 0
    items: int = 0


class OutgoingSlots:
    """One migration's queue of requests. The methods that send keys must be called between requests, and raise
    SaveError."""

    def __init__(self, ctx: Context, slots: int) -> None:
        self._ctx = ctx
        self._sent: dict[Database, list[bytes]] = {}  #: the keys of this step whose LRU or LFU values must follow
        self._packing = Packing.of(ctx.config, compress=False)
        self._states = bytearray(SLOT_COUNT)
        self._packer = msgpack.Packer()
        #: the names of replayable commands whose only key is their first argument
        self._single_key_commands: set[bytes] = set()
        self._copying = self._copy(slots)
        #: the current keys of the slot that is being copied. Small ones are left out, as resending them costs little
        self._copied: set[Place] = set()
        #: each with the keys that were written together with it. Sent apart, they could outdate each other forever
        self._outdated: OrderedDict[Place, set[Place]] = OrderedDict()
        #: for a key, those that a recent write to it has changed without naming them, by a compaction rule for example
        self._changed_along_with: dict[Place, set[Place]] = {}
        self._requests: deque[_Request] = deque()
        self._step_bytes = self._step_items = 0
        self.write_bytes = 0  #: the memory of the queued writes

    @property
    def outdated(self) -> int:
        """The number of keys that must be sent again."""
        return len(self._outdated)

    @property
    def queued(self) -> int:
        """The number of requests that ``take_request`` has."""
        return len(self._requests)

    @property
    def memory(self) -> int:
        """About the bytes that the clients' writes have left here."""
        return self.write_bytes + _KEY_BYTES * len(self._outdated)

    # ---- the queue

    def take_request(self) -> list[bytes]:
        """Remove the oldest request from the queue."""
        request = self._requests.popleft()
        arguments = request.arguments
        if request.head[0] == b"APPLY":
            self.write_bytes -= request.size
            arguments = [self._packer.pack_array_header(len(arguments)) + b"".join(arguments)]
        elif request.head[0] == b"LOAD":
            arguments = [sealed(b"".join(arguments))]
        return [*SYNCSLOTS, *request.head, *arguments]

    def _queue(self, head: tuple[bytes, ...], *arguments: bytes, items: int = 1) -> int:
        """Add arguments to the last request if it is of the same kind, or else to a new one. Returns their memory."""
        last = self._requests[-1] if self._requests else None
        if last is None or last.head != head or last.size >= REQUEST_BYTES or last.items >= REQUEST_ITEMS:
            self._requests.append(last := _Request(head, []))
        size = sum(map(len, arguments)) + _WORD_BYTES * len(arguments)
        last.arguments += arguments
        last.size += size
        self._step_bytes += size
        last.items += items
        self._step_items += items
        return size

    # ---- sending keys

    def copy_some(self) -> bool:
        """Queue the next keys. Returns False once all slots are copied."""
        self._begin_step()
        has_more = any(self._is_step_over() for _ in self._copying)
        self._send_usage()
        return has_more

    def resend_some(self) -> int:
        """Queue the keys that have been outdated the longest, and return their number."""
        self._begin_step()
        before = len(self._outdated)
        while self._outdated and not self._is_step_over():
            places = [next(iter(self._outdated))]
            for index, key in places:
                if (partners := self._outdated.pop((index, key), None)) is not None:
                    places += partners
                    self._send_whole(self._ctx.database(index), key)
        self._send_usage()
        return before - len(self._outdated)

    def _begin_step(self) -> None:
        self._ctx.replication.propagation.flush(together=False)  # no write that a copy contains may follow it
        self._changed_along_with.clear()
        if self._requests:
            self._requests[-1].items = REQUEST_ITEMS  # a scan can return a key again, but one payload must not
        self._step_bytes = self._step_items = 0

    def _is_step_over(self) -> bool:
        return self._step_bytes >= REQUEST_BYTES or self._step_items >= REQUEST_ITEMS

    def _copy(self, slots: int) -> Iterator[None]:
        """A key that the scan misses was written after its slot's turn had come, so it is outdated."""
        for slot in slots_of(slots):
            self._states[slot] = _COPYING
            for database in list(self._ctx.keys.databases.opened):
                if database.holds(slot):
                    yield from self._copy_table(database, slot)
            self._states[slot] = _COPIED
            self._copied.clear()

    def _copy_table(self, database: Database, slot: int) -> Iterator[None]:
        cursor = 0
        while True:
            table, small, large = database.values[slot], list[bytes](), list[bytes]()
            if table.objects:
                table.scan_objects(cursor, large)
            cursor = table.scan(cursor, small)
            if blessed := database.blessed.by_slot.get(slot):  # A batch has no blessings.
                large += sorted(blessed.intersection(small).difference(large))
            if large:
                objects = set(large)
                small = [key for key in small if key not in objects]
            for start in range(0, len(small), BATCH_KEYS):
                if not self._send_batch(database, slot, small[start : start + BATCH_KEYS]):
                    large += small[start:]
                    break
                yield
            for key in large:
                self._send_whole(database, key)
                self._outdated.pop((database.index, key), None)
                self._copied.add((database.index, key))
                yield
            if not cursor:
                return

    def _send_batch(self, database: Database, slot: int, keys: list[bytes]) -> bool:
        records = write_keys(database.values[slot], self._packing, keys)
        if not 0 < len(records) <= _BATCH_BYTES_MAX:
            return False
        self._queue((b"LOAD", b"%d" % database.index), records, items=1 + len(keys) // _SMALL_KEYS_AN_ITEM)
        self._note_sent(database, keys)
        return True

    def _send_whole(self, database: Database, key: bytes) -> None:
        value, number = database.view(key), b"%d" % database.index
        if value is None:
            self._queue((b"DEL",), number, key)
        else:
            payload = dump_packed(value, self._packing, key, whole=True)
            if key in database.blessed:
                payload = with_blessing(payload)
            self._queue((b"RESTORE",), number, key, b"%d" % (database.expiry(key) or 0), payload)
            self._note_sent(database, [key])

    def _note_sent(self, database: Database, keys: list[bytes]) -> None:
        if Policy.named(str(self._ctx.config.maxmemory_policy)).ranks_by_use:
            self._sent.setdefault(database, []).extend(keys)

    def _send_usage(self) -> None:
        while self._sent:
            database, keys = self._sent.popitem()
            self._queue((b"USAGE", b"%d" % database.index), *pack_usage(database, keys, self._ctx.time.now // 1000))

    # ---- following writes

    def note_change(self, database: Database, key: bytes) -> None:
        """A command in Python is changing a key, which its request need not name. Its write is propagated later."""
        ctx, place = self._ctx, (database.index, key)
        if ctx.command.is_write and not is_replayable(ctx, ctx.command):
            self._outdate([place])
        for other in linked_keys(database.values[key_slot(key)].outline(key)):
            self._changed_along_with.setdefault((database.index, other), set()).add(place)

    def note_write(self, database: Database, words: list[bytes]) -> None:
        """A write is being propagated. The target gets the write itself if it can apply it and has all its keys as they
        were before. Otherwise it gets those keys again."""
        if (
            words[0] in self._single_key_commands
            and (place := (database.index, words[1])) not in self._changed_along_with
        ):
            if self._states[key_slot(words[1])] == _NOT_COPIED:
                return
            if self._is_current(place):
                self._queue_write(database.index, words)
                return
        command = command_of(self._ctx, words)
        if command is None:
            return
        if command.simple_range and command.first == command.last == 1 and is_replayable(self._ctx, command):
            self._single_key_commands.add(words[0])
        if width := _SEPARABLE.get(command.name):
            for at in range(1, len(words), width):
                self._follow(database.index, command, [words[0], *words[at : at + width]])
        else:
            self._follow(database.index, command, words)

    def _follow(self, index: int, command: Command, words: list[bytes]) -> None:
        named = [(index, words[at]) for at in command.key_positions(words)]
        linked = (
            [other for place in named for other in self._changed_along_with.get(place, ())]
            if self._changed_along_with
            else []
        )
        places = named + linked
        replayable = is_replayable(self._ctx, command)
        if places and replayable and all(map(self._is_current, places)):
            self._queue_write(index, words)
            return
        if not any(self._states[key_slot(key)] for _, key in places):
            return
        if command.find_keys is None or not replayable:  # ``find_keys`` does not tell which keys are only read
            named = [(index, words[at]) for at, use in command.keys_with_use(words) if KeyUse.RO not in use]
        self._outdate(named + linked, together=replayable)

    def _queue_write(self, index: int, words: list[bytes]) -> None:
        self.write_bytes += self._queue((b"APPLY", b"%d" % index), self._packer.pack(words))

    def _is_current(self, place: Place) -> bool:
        return (self._states[key_slot(place[1])] == _COPIED or place in self._copied) and place not in self._outdated

    def _outdate(self, changed: Iterable[Place], *, together: bool = False) -> None:
        places = [place for place in changed if self._states[key_slot(place[1])] != _NOT_COPIED]
        for place in places:
            partners = self._outdated.setdefault(place, set())
            if together and place != places[0]:
                partners.add(places[0])
                self._outdated[places[0]].add(place)
