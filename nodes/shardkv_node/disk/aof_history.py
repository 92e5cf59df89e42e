"""Keeps the AOFs that rewrites and full syncs replace (``shardkv.persist.aof.history``), and reads them for the tool.

Each gets a folder (``kept_folders.py``). The history gives way to everything else on the disk, the oldest folder first,
and no error with it stops the node.
"""

import errno
import os
import shutil
from collections.abc import Callable, Sequence
from concurrent.futures import Future
from contextlib import suppress
from dataclasses import replace
from functools import cached_property, partial
from pathlib import Path
from typing import Final

import trio

from shardkv.engine.engine import Engine
from shardkv.persist.aof.history import NO_LIMIT, READ_MAX, Period, earliest

from ..process import clock
from ..process.tasks import Inbox
from .aof_files import AofFolder
from .background import Steps, start_thread
from .durable_files import write_atomically
from .history_folders import NOTE, SUFFIX, first_second, periods_beside, periods_in
from .kept_folders import FREEING_SECONDS, make_folder, remove_folder, spare_bytes, sync_with_parents

#: The histories of all nodes on a disk take at most this fraction (1/n) of it.
_DISK_SHARE: Final = 5
#: The seconds between two looks at the histories of the other nodes.
_NEIGHBOURS_SECONDS: Final = 5.0

type _Read = tuple[Sequence[Path], int, Callable[[bytes | OSError], None]]


class AofHistory:
    """One node's history. ``folder`` gives its present AOF. ``write_all`` appends what that has recorded, and returns
    whether its files then hold the data."""

    def __init__(self, engine: Engine, folder: Callable[[], AofFolder], write_all: Callable[[], bool]) -> None:
        self._engine = engine
        self._config = engine.config
        self._state = engine.readiness.aof
        self._log = engine.world.log
        self._folder = folder
        self._write_all = write_all
        self.on_kept: Callable[[], None] = lambda: None
        self._begins = 0  #: the first second that the present AOF covers; 0 until it has timestamps
        self._reads = Inbox[_Read]()
        self._neighbours: dict[Path, Period] = {}
        self._looking: Future[dict[Path, Period]] | None = None
        self._looked_at = self._freed_at = 0.0

    @property
    def _home(self) -> Path:
        return Path(self._config.dir, self._config.appendfilename + SUFFIX).absolute()

    @cached_property
    def kept(self) -> dict[Path, Period]:
        """The folders, the oldest first. One without a note has ended long ago. They are looked for only after the
        start has named the AOF."""
        return {folder: period or Period(0, last_offset=-1) for folder, period in periods_in(self._home).items()}

    # ---- the present AOF

    @property
    def _is_timed(self) -> bool:
        return self._config.aof_timestamp_enabled and self._state.enabled and not self._state.awaiting_base

    def follow(self) -> bool:
        """The AOF has been opened, or has a new base. Returns whether it has had timestamps from its beginning."""
        if not self._config.aof_timestamp_enabled:
            self._begins = 0
            return False
        created = first_second(self._folder().files[:-1])
        self._begins = created or clock.unix_ms() // 1000
        return created is not None

    def begin_timestamps(self) -> None:
        """The latest writes may have none."""
        self._begins = self._begins or clock.unix_ms() // 1000

    def _present(self) -> Period:
        state, files = self._engine.sharding.slot_state, tuple(part.name for part in self._folder().manifest.parts)
        return Period(self._begins, clock.unix_ms() // 1000, files, shard="" if state is None else state.shard)

    # ---- keeping

    def before_rewrite(self) -> Steps:
        """A new base is about to replace all files but the last. The history has that one too, so that whoever is
        reading the AOF can finish."""
        if self._is_timed and self._config.aof_history_ttl:
            made: dict[Path, Period] = {}
            yield partial(self._keep, self._present(), made, shares_last=True)
            self._add(made)

    def before_full_sync(self, last_offset: int) -> None:
        """A snapshot is about to replace the data. The shard has kept this node's writes up to a replication offset."""
        shard = self._present().shard
        self._cut(last_offset, lambda period: period.shard == shard)
        if last_offset >= 0:
            self._keep_whole(last_offset, ends_with_full_sync=True)

    def before_switch_off(self) -> None:
        """The node is about to go on without its AOF, which a later one will replace."""
        self._keep_whole(NO_LIMIT, ends_with_full_sync=False)

    def _keep_whole(self, last_offset: int, *, ends_with_full_sync: bool) -> None:
        if self._is_timed and self._config.aof_history_ttl and self._write_all():
            made: dict[Path, Period] = {}
            period = replace(self._present(), last_offset=last_offset, ends_with_full_sync=ends_with_full_sync)
            self._keep(period, made, shares_last=False)
            self._add(made)

    def before_reset(self) -> None:
        """The next cluster of this node must not take the history for its own."""
        self._cut(-1, lambda period: True)

    def _keep(self, period: Period, made: dict[Path, Period], *, shares_last: bool) -> None:
        aof = self._folder()
        period = replace(period, sizes=tuple(map(aof.size, aof.manifest.parts[: -1 if shares_last else None])))
        try:
            folder = make_folder(self._home, clock.unix_ms() / 1000, aof.files, {NOTE: period.packed()})
        except OSError as error:
            self._log("notice", f"The AOF cannot be kept in {self._home}: {error.strerror}")
        else:
            made[folder] = period

    def _add(self, made: dict[Path, Period]) -> None:
        for folder, period in made.items():
            self.kept[folder], self._looked_at = period, 0.0
            start_thread(partial(_sync, folder))
            self.on_kept()

    def _cut(self, last_offset: int, concerns: Callable[[Period], bool]) -> None:
        """A folder whose note cannot be changed is deleted, or a restart would bring discarded writes back."""
        for folder, period in list(self.kept.items()) if last_offset < NO_LIMIT else ():
            if concerns(period) and last_offset < period.last_offset:
                self.kept[folder] = period.cut_at(last_offset)
                try:
                    write_atomically(folder / NOTE, self.kept[folder].packed())
                except OSError:
                    self._drop(folder)

    # ---- deleting

    def drop_due(self, now: float, *, is_disk_full: bool) -> bool:
        """Delete the folders whose time is over or for which there is no room. Returns whether the disk may still be
        short of room that the history has taken."""
        for folder, period in list(self.kept.items()):
            if now < period.ends + self._config.aof_history_ttl:
                break
            self._drop(folder)
        if abs(now - self._freed_at) < FREEING_SECONDS:
            return True
        if not self.kept:
            return False
        self._look_at_neighbours(now)
        excess = max(self._excess_bytes(), is_disk_full)
        while self.kept and excess > 0:
            oldest = next(iter(self.kept))
            excess -= self.kept[oldest].size
            self._drop(oldest)
            self._freed_at = now
        return self._freed_at == now

    def _look_at_neighbours(self, now: float) -> None:
        if self._looking is not None and self._looking.done():
            self._neighbours, self._looking = self._looking.result(), None
        if self._looking is None and abs(now - self._looked_at) >= _NEIGHBOURS_SECONDS:
            self._looking = start_thread(partial(periods_beside, self._home, self._neighbours))
            self._looked_at = now

    def _excess_bytes(self) -> int:
        """How much of this history must go. Of all nodes' folders, only the newest fit into their share. The disk also
        needs room for a rewrite and a snapshot, and for the histories of nodes that this one cannot see."""
        try:
            disk = shutil.disk_usage(next(reversed(self.kept)).parent.parent)
        except OSError:
            return 0
        room, beyond_share = disk.total // _DISK_SHARE, 0
        for folder, period in sorted((self.kept | self._neighbours).items(), key=lambda item: -item[1].ends):
            room -= period.size
            beyond_share += period.size if room < 0 and folder in self.kept else 0
        own = sum(period.size for period in self.kept.values())
        needed = spare_bytes(disk.total) + 2 * self._state.size
        return max(beyond_share, needed - disk.free, (own - disk.free) // 2)

    def _drop(self, folder: Path) -> None:
        del self.kept[folder]
        self._log("verbose", f"Deleting the history in {folder}.")
        start_thread(partial(remove_folder, folder))

    def erase(self) -> int:
        """See ``HistoryPort``."""
        folders = list(self.kept)
        for folder in folders:
            remove_folder(folder)
            del self.kept[folder]
        self._log("notice", "The history was erased.")
        return len(folders)

    # ---- reading

    @property
    def since(self) -> int | None:
        """See ``HistoryPort``."""
        if self._engine.readiness.loading:
            return None
        present = self._present()
        periods = [*self.kept.values(), *[present] * self._is_timed]
        return earliest(period for period in periods if period.shard == present.shard)

    def periods(self) -> list[Period]:
        """See ``HistoryPort``."""
        has_present = self._is_timed and self._write_all()
        return [*(period for period in self.kept.values() if period.files), *[self._present()] * has_present]

    def read(self, period: str, file: str, offset: int, done: Callable[[bytes | OSError], None]) -> None:
        """See ``HistoryPort``."""
        folders = [*self.kept.items(), *([(self._folder().folder, self._present())] if self._is_timed else ())]
        paths = [folder / file for folder, each in folders if file in each.files and each.name == period]
        self._reads.put((paths, offset, done))

    async def run(self, flush_replies: Callable[[], None]) -> None:
        """Carry out the reads, one at a time, until cancelled."""
        limiter = trio.CapacityLimiter(1)
        while True:
            paths, offset, done = await self._reads.get()
            try:
                data = await trio.to_thread.run_sync(_read, paths, offset, limiter=limiter)
            except RuntimeError:  # The system refuses a thread.
                data = OSError(errno.EAGAIN, os.strerror(errno.EAGAIN))
            done(data)
            flush_replies()


def _read(paths: Sequence[Path], offset: int) -> bytes | OSError:
    for path in paths:
        try:
            with suppress(FileNotFoundError), path.open("rb", buffering=0) as file:
                return os.pread(file.fileno(), READ_MAX, offset)
        except OSError as error:
            return error
    return OSError(errno.ENOENT, "it is no longer in the history")


def _sync(folder: Path) -> None:
    with (folder / NOTE).open("rb") as note:
        os.fsync(note.fileno())
    sync_with_parents(folder)
