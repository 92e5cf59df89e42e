"""Finds where each second ends in the files of one AOF, and what the shard's slots were then. Nothing here does I/O."""

from collections.abc import Callable, Iterable, Iterator
from math import inf
from random import Random
from typing import NamedTuple

from shardkv.cluster.migration import slot_state
from shardkv.cluster.migration.slot_state import SlotState
from shardkv.config import Config
from shardkv.engine.embedded import Embedded
from shardkv.persist.aof.checking import FileCheck
from shardkv.persist.aof.checksums import FileChecksums
from shardkv.persist.aof.history import Period
from shardkv.persist.aof.reader import Run
from shardkv.persist.rdb.events import Aux, Opened
from shardkv.persist.rdb.faults import RdbFault
from shardkv.persist.rdb.opcodes import MAGICS
from shardkv.persist.rdb.reader import RdbReader
from shardkv.replication.history import WRITTEN_FIELD
from shardkv.state.sharding import ledger
from shardkv.values.corruption import Malformed


class Damaged(Exception):
    """A file is not as its node has written it."""


class Moment(NamedTuple):
    """The place in an AOF up to which it has all seconds before ``before``."""

    before: float
    file: int  #: an index of ``Period.files``
    length: int
    offset: int  #: the replication offset of the last write, as far as the AOF has noted it
    state: SlotState | None
    is_certain: bool  #: none of the preceding commands lacks a timestamp and may have run later
    commands: int  #: how many precede it, apart from those about slots and locks
    is_in_transaction: bool  #: one across shards has begun here, and not ended


class Span(NamedTuple):
    """The seconds from ``begins`` to before ``ends``, at whose end the shard had the data of a moment. There may
    be none. If it ``is_doubtful``, another node may have served the shard then."""

    begins: int
    ends: int
    moment: Moment
    is_doubtful: bool = False


class Write(NamedTuple):
    """A command of the AOF. ``second`` is None if it has no timestamp."""

    second: int | None
    database: int
    words: list[bytes]
    state: SlotState | None


class Scan[T]:
    """Follows the files of a node's period in order, until ``is_done``. ``select`` turns a write into items of
    ``selected``. Neither those nor the ``spans`` include a write that a failover has discarded."""

    def __init__(self, node: str, period: Period, select: Callable[[Write], Iterable[T]] | None = None) -> None:
        self._node = node
        self._period = period
        self._select = select
        self._moments: list[Moment] = []
        self.selected: list[T] = []
        self.is_done = False
        self._file, self._offset, self._commands = -1, 0, 0
        self._ends_early = period.ends_with_full_sync
        self._state: SlotState | None = None
        self._ledger = Embedded(0, Random(), Config()).engine.sharding.ledger
        self._is_doubtful = False
        self._kept: tuple[Moment | None, int, int] = None, 0, 0  #: the last that is known not to be discarded
        self._begin_file()

    def _begin_file(self) -> None:
        self._file += 1
        self._database = 0
        self._check, self._checksums = FileCheck(self._take_command, self._take_annotation), FileChecksums()
        self._snapshot: RdbReader | None = None

    def spans(self) -> Iterator[Span]:
        """The seconds whose data the AOF has, in order."""
        begins = self._period.begins
        for number, moment in enumerate(self._moments):
            ends = max(begins, int(min(moment.before, self._period.ends)))
            if moment.is_certain and ends > begins + 1 and self._was_replaced_after(number):
                yield from (Span(begins, begins + 1, moment), Span(begins + 1, ends, moment, is_doubtful=True))
            elif moment.is_certain:
                yield Span(begins, ends, moment)
            begins = ends

    def _was_replaced_after(self, number: int) -> bool:
        """Whether the node was a primary at a moment, and may then have been down or cut off while another one served.
        It has got that one's writes later, at once, or by a full sync."""
        moment, *following = self._moments[number : number + 3]
        if moment.state is None or moment.state.primary != self._node:
            return False
        if not following:
            return self._ends_early
        last = following[-1] if following[0].before <= moment.before + 1 else following[0]
        state = following[0].state
        return state is not None and state.primary != self._node and last.commands > moment.commands

    def feed(self, chunk: bytes) -> bool:
        """Take the next bytes of the current file, and return whether more of it are needed. Raises Damaged."""
        try:
            if self._snapshot is not None or (not self._check.size and chunk.startswith(MAGICS)):
                return self._feed_snapshot(chunk)
            self._checksums.feed(chunk)
            self._check.feed(chunk)
        except (RdbFault, Malformed) as fault:
            raise Damaged(str(fault)) from None
        self._checksums.advance(self._check.sound)
        self._raise_damage()
        return not self.is_done

    def end_file(self) -> None:
        """The current file has ended, or is not needed further. Raises Damaged."""
        check, sizes = self._check, self._period.sizes
        if self._snapshot is None and not self.is_done:
            check.finish()
            self._raise_damage()
            if self._file < len(sizes) and check.size < sizes[self._file]:
                raise Damaged(f"it has {check.size} bytes instead of {sizes[self._file]}")
            self._is_doubtful |= len(check.timestamps) in check.untimed
        if not self.is_done and self._file == len(self._period.files) - 1:
            self._moments.append(self._moment(inf))
            self.is_done = True
        self._begin_file()

    def _raise_damage(self) -> None:
        """The node may be writing the last command of the last file."""
        damage, is_growing = self._check.damage, self._file >= len(self._period.sizes)
        is_last = self._file == len(self._period.files) - 1
        if damage is not None and not self.is_done and not (damage.torn and is_growing and is_last):
            raise Damaged(f"at byte {damage.offset}: {damage.reason}")

    def _feed_snapshot(self, chunk: bytes) -> bool:
        """Only its AUX fields matter."""
        self._snapshot = self._snapshot or RdbReader(Config())
        for event in self._snapshot.feed(chunk):
            if isinstance(event, Aux) and event.name == slot_state.FIELD:
                self._state = SlotState.unpack(event.text)
            elif isinstance(event, Aux) and event.name == WRITTEN_FIELD and event.text.isdigit():
                self._offset = int(event.text)
            elif isinstance(event, Aux) and event.name == ledger.FIELD:
                self._ledger.apply(event.text)
            elif not isinstance(event, Aux | Opened):
                self._note_offset(self._offset, self._moment(inf)._replace(file=self._file + 1, length=0))
                return False
        return True

    def _moment(self, before: float) -> Moment:
        length, is_certain, is_open = self._check.sound, not self._is_doubtful, bool(self._ledger)
        return Moment(before, self._file, length, self._offset, self._state, is_certain, self._commands, is_open)

    def _take_command(self, words: list[bytes]) -> None:
        if self.is_done:
            return
        check = self._check
        if words[0] == b"REPLCONF" and words[3:-1] == [slot_state.FIELD]:
            self._state = SlotState.unpack(words[-1])
        elif words[0] == b"REPLCONF" and words[3:-1] == [ledger.FIELD]:
            self._ledger.apply(words[-1])
        elif words[0].upper() == b"SELECT" and words[-1].isdigit():
            self._database = int(words[-1])
        elif words[0] != b"REPLCONF" and self._period.files[self._file].endswith(".incr.aof"):
            self._commands += 1
            if self._select is None:
                return
            second = None if len(check.timestamps) in check.untimed else check.timestamps[-1][0]
            self.selected += self._select(Write(second, self._database, words, self._state))

    def _take_annotation(self, run: Run) -> None:
        if self.is_done:
            return
        if run.seconds is not None:
            self._take_timestamp(run.seconds)
        elif run.mark is not None and run.mark[1] is not None:
            self._offset = int(run.mark[1])
            self._note_offset(self._offset, self._moment(inf))
        elif self._checksums.is_wrong_at(run.offset):
            raise Damaged(f"its checksum at byte {run.offset} is wrong")

    def _take_timestamp(self, seconds: int) -> None:
        self._is_doubtful |= len(self._check.timestamps) - 1 in self._check.untimed
        if self._period.files[self._file].endswith(".incr.aof"):
            self._moments.append(self._moment(seconds))
        self._is_doubtful = False
        self.is_done = seconds > self._period.ends

    def _note_offset(self, offset: int, moment: Moment) -> None:
        """The writes since the last offset have ended with this one."""
        if offset <= self._period.last_offset:
            self._kept = moment, len(self._moments), len(self.selected)
            return
        last, moments, selected = self._kept
        self._moments[moments:] = [] if last is None else [last]
        del self.selected[selected:]
        self.is_done = self._ends_early = True
