"""Checks an AOF: what it contains, how much of it is valid, and the first error."""

from collections.abc import Callable
from dataclasses import dataclass

from ...config import Config
from ..rdb.events import Aux
from ..rdb.faults import RdbFault
from ..rdb.opcodes import MAGICS
from ..rdb.reader import RdbReader
from .reader import AofFault, AofReader, Run

#: The bytes needed to detect an RDB preamble.
_MAGIC_BYTES = 6


@dataclass(frozen=True, slots=True)
class Damage:
    """An error in a file, which is valid up to ``offset``. ``torn``: it is only truncated, as after a crash."""

    offset: int
    reason: str
    torn: bool


class FileCheck:
    """Checks one file in chunks. ``refuses`` returns why a command cannot be executed, or None. ``annotated`` is
    called after each annotation."""

    def __init__(
        self,
        refuses: Callable[[list[bytes]], str | None] = lambda words: None,
        annotated: Callable[[Run], None] = lambda run: None,
    ) -> None:
        self._annotated = annotated
        self.size = 0  #: bytes that were fed
        self.sound = 0  #: the end of the last complete command or transaction
        self.keys = 0  #: in the RDB preamble
        self.commands = 0
        self.snapshot = False
        self.damage: Damage | None = None
        self.created: int | None = None  #: the Unix time of the RDB preamble
        self.timestamps: list[tuple[int, int]] = []  #: each Unix time, with the length of the file before it
        #: the indexes of the timestamps that follow commands without one; the index after the last for the file's end
        self.untimed: set[int] = set()
        self._refuses = refuses
        self._first = b""
        self._rdb: RdbReader | None = None
        self._aof: AofReader | None = None
        self._transaction_at: int | None = None

    def feed(self, chunk: bytes) -> None:
        """Check the next chunk."""
        self.size += len(chunk)
        if self.damage is not None:
            return
        if self._rdb is None and self._aof is None:
            self._first += chunk
            if len(self._first) < _MAGIC_BYTES:
                return
            chunk, self._first = self._first, b""
            self._begin(chunk)
        self._take(chunk)

    def finish(self) -> None:
        """Check the remaining bytes, and whether the file may end there."""
        if self.damage is not None:
            return
        if self._rdb is None and self._aof is None:
            chunk, self._first = self._first, b""
            self._begin(chunk)
            self._take(chunk)
        if self._rdb is not None:
            try:
                for event in self._rdb.finish():
                    self.keys += isinstance(event, tuple)
            except RdbFault as fault:
                self.damage = Damage(fault.offset, f"the snapshot: {fault.reason}", torn=False)
                return
        if self._aof is None or self.damage is not None:
            return
        try:
            self._take_runs(self._aof.held_back())
            whole = self.damage is not None or self._aof.finish()
        except AofFault as fault:
            self._damaged(fault)
        if self.damage is not None:
            return
        if not whole:
            where = "in zeros" if self._aof.zeros else "within a command"
            self.damage = Damage(self.sound, f"the file ends {where}", torn=True)
        elif self._transaction_at is not None:
            self.damage = Damage(self.sound, "the file ends within a transaction", torn=True)

    def _begin(self, data: bytes) -> None:
        if data.startswith(MAGICS):
            self.snapshot = True
            self._rdb = RdbReader(Config())
        else:
            self._aof = AofReader()

    def _take(self, chunk: bytes) -> None:
        rdb = self._rdb
        if rdb is not None:
            try:
                for event in rdb.feed(chunk):
                    self.keys += isinstance(event, tuple)
                    if isinstance(event, Aux) and event.name == b"ctime" and event.text.isdigit():
                        self.created = int(event.text[:19])
            except RdbFault as fault:
                self.damage = Damage(fault.offset, f"the snapshot: {fault.reason}", torn=False)
                return
            if not rdb.done:
                return
            self.sound = rdb.offset
            self._rdb, self._aof, chunk = None, AofReader(rdb.offset), rdb.rest
        assert self._aof is not None
        try:
            self._take_runs(self._aof.feed(chunk))
        except AofFault as fault:
            self._damaged(fault)

    def _damaged(self, fault: AofFault) -> None:
        self.damage = Damage(fault.offset, fault.reason, torn=False)

    def _take_runs(self, runs: list[Run]) -> None:
        for run in runs:
            if run.commands and not run.timed:
                self.untimed.add(len(self.timestamps))
            for index, words in enumerate(run.commands):
                reason = self._refuses(words)
                if reason is not None:
                    self._settle(run.place(index))
                    self.damage = Damage(run.place(index), reason, torn=False)
                    return
                self.commands += 1
                name = words[0].upper() if len(words) == 1 else b""
                if name == b"MULTI" and self._transaction_at is None:
                    self._transaction_at = run.place(index)
                elif name == b"EXEC":
                    self._transaction_at = None
            self._settle(run.place(len(run.commands)) if run.commands else run.offset)
            if run.seconds is not None:
                self.timestamps.append((run.seconds, self.sound))
            if not run.commands:
                self._annotated(run)

    def _settle(self, offset: int) -> None:
        """Advance the valid length to ``offset``, or to the start of an open transaction."""
        self.sound = offset if self._transaction_at is None else self._transaction_at
