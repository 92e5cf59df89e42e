"""Loads the AOF by replaying its files in order.

A file may start with an RDB preamble. After a crash, the last file may end inside a command or transaction, or in
zeros; it is truncated there if ``aof-load-truncated`` allows. Other corruption fails the load and leaves the file
unchanged, unless it is within the last ``aof-load-corrupt-tail-max-size`` bytes.
"""

import re
from collections.abc import Callable, Generator, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, BinaryIO, Final

from shardkv.engine.engine import Engine
from shardkv.engine.replication.aof_replay import Replay, ReplayFault
from shardkv.engine.replication.snapshot_writes import SnapshotWrites
from shardkv.persist.aof.checksums import ANNOTATION_MAX, RunningChecksum
from shardkv.persist.aof.holes import UNSYNCED_MOST, has_hole
from shardkv.persist.aof.manifest import Manifest
from shardkv.persist.aof.marks import MARK, MarkReader, ResumePoint
from shardkv.persist.aof.reader import AofFault, AofReader, Run
from shardkv.persist.rdb.faults import RdbFault
from shardkv.persist.rdb.loader import RdbLoader
from shardkv.persist.rdb.opcodes import MAGICS
from shardkv.replication.history import WRITTEN_FIELD
from shardkv.state.ports import DataPlane

from ..process import clock
from .durable_files import Disk, write_atomically
from .loading import (
    STEP_BYTES,
    LoadFault,
    database_finder,
    feed_steps,
    log_repairs,
    number,
    restore_definitions,
    size_of,
)

if TYPE_CHECKING:
    from .aof_files import AofFolder

_MAGIC_BYTES: Final = 6
_CHECKSUM_STEP_BYTES: Final = 1 << 20
#: The largest incomplete command that is buffered for the compiled data plane. Larger ones go to the reader.
_HALF_MOST: Final = 1 << 16
#: Where the compiled data plane can probably take over from the reader: after a transaction, or before an annotation.
_PAUSE: Final = re.compile(rb"\n(?:EXEC\r\n|(?=#))")


class AofLoader:
    """Loads one AOF. Iterate over ``steps()``: after each the engine may serve clients. ``fast_path``: the engine's
    compiled data plane, if no command is running."""

    def __init__(
        self,
        engine: Engine,
        folder: AofFolder,
        disk: Disk,
        log: Callable[[str, str], None],
        *,
        fast_path: DataPlane | None = None,
    ) -> None:
        self._engine = engine
        self._folder = folder
        self._disk = disk
        self._log = log
        # If an error is to stop the replay, its exact offset is needed.
        self.fast_path = fast_path if engine.config.propagation_error_behavior != "panic" else None
        self.loaded = 0  #: bytes of the files before the one that is being loaded
        self.keys = 0  #: from snapshots
        self.marks = MarkReader()
        self.is_intact = True  #: nothing was cut off, and no command has failed
        self.timed = False  #: the last file ends under a timestamp
        self.checksum = RunningChecksum()  #: of the files; only a cluster node needs and computes it
        self._checksum_matches = False

    @property
    def point(self) -> ResumePoint | None:
        """Where the loaded data end in the replication stream; None if that is not certain."""
        return self.marks.point if self.is_intact and self._checksum_matches else None

    def steps(self, *, repair: bool = True) -> Iterator[int]:
        """Load all files; after each step, the bytes that are loaded. Without ``repair`` no tail is cut off. Raises
        LoadFault."""
        manifest = self._folder.manifest
        for part in manifest.parts:
            started = clock.stopwatch()
            path = self._folder.path(part)
            try:
                file = path.open("rb")
            except OSError as error:
                raise LoadFault(f"The AOF file {path} cannot be read: {error.strerror}") from error
            with file:
                yield from self._load(file, path, last=repair and part is manifest.parts[-1], manifest=manifest)
            self.loaded += self._folder.size(part)
            seconds = clock.stopwatch() - started
            what = "base file" if part is manifest.base else "incr file"
            self._log("notice", f"DB loaded from {what} {part.name}: {seconds:.3f} seconds")

    def _load(self, file: BinaryIO, path: Path, *, last: bool, manifest: Manifest) -> Iterator[int]:
        try:
            beginning = file.read(_MAGIC_BYTES)
            file.seek(0)
            if beginning.startswith(MAGICS):
                offset, rest = yield from self._load_snapshot(file, path)
            else:
                offset, rest = 0, b""
            yield from _Commands(self, path, offset, last=last, manifest=manifest).steps(file, rest)
            if self._engine.config.cluster_enabled:
                yield from self._add_to_checksum(file)
        except OSError as error:
            raise LoadFault(f"The AOF file {path} cannot be read: {error.strerror}") from error

    def _add_to_checksum(self, file: BinaryIO) -> Iterator[int]:
        """Read a loaded file once more, now that an incomplete tail has been cut off."""
        self.checksum.end_file()
        size = left = size_of(file)
        while left > ANNOTATION_MAX and (data := file.read(min(_CHECKSUM_STEP_BYTES, left - ANNOTATION_MAX))):
            self.checksum.add(data)
            left -= len(data)
            yield self.loaded + size
        if size:
            self._checksum_matches = self.checksum.add_last(file.read())

    def _load_snapshot(self, file: BinaryIO, path: Path) -> Generator[int, None, tuple[int, bytes]]:
        """Load the RDB preamble. Returns its size and the bytes read beyond it."""
        engine = self._engine
        find = database_finder(engine.config.databases, engine.keys.databases.open)
        writes_follow = len(self._folder.manifest.parts) > 1  # else it is a preloaded snapshot
        loader = RdbLoader(
            engine.config,
            find,
            clock.unix_ms(),
            keep_expired=True,
            keep_importing=writes_follow,
            run_write=SnapshotWrites(engine).run,
        )
        try:
            for offset in feed_steps(file, loader, STEP_BYTES):
                yield self.loaded + offset
            restore_definitions(engine, loader)
        except RdbFault as fault:
            raise LoadFault(f"The RDB preamble of the AOF file {path} cannot be loaded: {fault}") from None
        log_repairs(loader, f"The RDB preamble of the AOF file {path}", self._log)
        engine.keys.services.loaded()  # the commands that follow may use them
        self.keys += loader.keys
        self.marks = MarkReader(number(loader.remarks.get(WRITTEN_FIELD)) or 0)
        return loader.offset, loader.reader.rest

    # ---- for the commands of one file

    def start_replay(self) -> Replay:
        """Prepare the engine for the commands of a file, and return the replay that runs them."""
        self._engine.time.begin(clock.unix_ms(), applying_stream=True)
        return Replay(self._engine)

    def carry_out(self, replay: Replay, run: Run) -> int | None:
        """Execute commands as if nothing had expired yet; see ``Replay.feed``."""
        with self._time_of_the_aof():
            if run.commands:
                self.marks.commands()
            elif run.mark is not None:
                self.marks.mark(run.mark)
            return replay.feed(run.commands)

    def carry_out_fast(self, replay: Replay, fast_path: DataPlane, data: bytes, begin: int) -> tuple[int, int]:
        """The same for bytes from ``begin`` on, as far as the compiled data plane can; see ``Replay.feed_bytes``."""
        with self._time_of_the_aof():
            done, end, marked = replay.feed_bytes(fast_path, data, begin)
        if marked >= 0 and (mark := MARK.match(data, marked)):
            self.marks.commands()
            self.marks.mark(mark)
            begin = mark.end()
            if done > begin and data.startswith(b"#", begin):  # the checksum
                begin = data.index(b"\n", begin) + 1
        if done > begin:
            self.marks.commands()
        return done, end

    @contextmanager
    def _time_of_the_aof(self) -> Iterator[None]:
        now = clock.unix_ms()
        self._engine.time.begin(now, applying_stream=True)
        try:
            yield
        finally:
            self._engine.time.begin(now)

    def cut(self, path: Path, size: int) -> None:
        """Truncate an incomplete tail if the options allow it. Raises LoadFault."""
        if not self._engine.config.aof_load_truncated:
            raise LoadFault(
                f"Unexpected end of file reading the append only file {path} (at offset {size}). You can: 1) Make a "
                "backup of your AOF file, then use shardkv-admin check-aof --fix on its manifest. 2) Alternatively you "
                "can set the 'aof-load-truncated' configuration option to yes and restart the server"
            )
        name = path.name
        self._log("warning", f"!!! Warning: short read while loading the AOF file {name}!!!")
        self._log("warning", "AOF loaded anyway because aof-load-truncated is enabled")
        self._truncate(path, size)

    def cut_corrupt(self, path: Path, size: int) -> bool:
        """Truncate a corrupt tail if it is short enough, and return whether it was. Raises LoadFault and OSError."""
        tail = path.stat().st_size - size
        if tail > self._engine.config.aof_load_corrupt_tail_max_size:
            return False
        self._log(
            "warning", f"Discarding {tail} corrupt bytes of {path.name}, as aof-load-corrupt-tail-max-size allows"
        )
        self._truncate(path, size)
        return True

    def cut_torn(self, path: Path, size: int, damage: int) -> bool:
        """Move a damaged tail into another file if a power cut can have torn it, and return whether it can. Raises
        LoadFault and OSError."""
        if not self._engine.config.aof_load_truncated or path.stat().st_size - size > UNSYNCED_MOST:
            return False
        with path.open("rb") as file:
            file.seek(size)
            tail = file.read()
        if not has_hole(tail, size, damage):
            return False
        kept = path.with_name(f"{self._folder.manifest.name}.torn-{int(path.stat().st_mtime)}")
        try:
            write_atomically(kept, tail)
        except OSError as error:
            raise LoadFault(f"The torn end of the AOF file {path} cannot be kept: {error.strerror}") from error
        self._log("warning", f"A power cut has torn the unsynced end of {path.name}. Those bytes are kept in {kept}.")
        self._truncate(path, size)
        return True

    def _truncate(self, path: Path, size: int) -> None:
        self.is_intact = False
        self._log("warning", f"Truncating the AOF {path.name} at offset {size}")
        try:
            self._disk.truncate(path, size)
        except OSError as error:
            raise LoadFault(f"The AOF file {path} cannot be truncated: {error.strerror}") from error

    def note(self, replay: Replay, path: Path) -> None:
        """Log the commands that failed in the replay although they succeeded originally."""
        self.is_intact &= not replay.refusals
        for words, text in replay.refused:
            if self._engine.config.hide_user_data_from_log:
                words, text = words[:1], text.partition(" ")[0]
            shown = b" ".join(words)[:120].decode("utf-8", "backslashreplace")
            self._log("warning", f"A command of the AOF file {path.name} is refused: {text}: {shown!r}")
        if replay.refusals > len(replay.refused):
            self._log("warning", f"{replay.refusals} commands of the AOF file {path.name} were refused in total")


class _Commands:
    """The commands of one file."""

    def __init__(self, loader: AofLoader, path: Path, offset: int, *, last: bool, manifest: Manifest) -> None:
        self._loader = loader
        self._path = path
        self._last = last
        self._manifest = manifest
        self._reader = AofReader(offset)
        self._replay = loader.start_replay()
        self._half = b""  #: an incomplete command, buffered for the compiled data plane
        self._transaction_at: int | None = None  #: the offset of the open transaction

    def steps(self, file: BinaryIO, rest: bytes) -> Iterator[int]:
        """Replay the file from its current position. Raises LoadFault."""
        try:
            yield from self._steps(file, rest)
        except AofFault as fault:
            cuts = self._loader.cut_corrupt, partial(self._loader.cut_torn, damage=fault.offset)
            if not (self._last and any(cut(self._path, self._valid_size) for cut in cuts)):
                message = f"Bad file format reading the append only file {self._path}: {fault}"
                raise LoadFault(self._advise(message)) from None
            self._replay.forget_transaction()
        self._loader.note(self._replay, self._path)
        self._loader.timed = self._reader.timed

    @property
    def _valid_size(self) -> int:
        """Where the last whole command or transaction ends."""
        return self._reader.offset if self._transaction_at is None else self._transaction_at

    def _advise(self, message: str) -> str:
        manifest = self._path.with_name(self._manifest.file_name)
        return f"{message}. Make a backup of your AOF file, then use shardkv-admin check-aof --fix {manifest}"

    def _refusal(self, fault: ReplayFault, place: str) -> LoadFault:
        message = f"{fault.reason} reading the append only file {self._path} ({place})"
        return LoadFault(f"{message}: {fault.remedy}" if fault.remedy else self._advise(message))

    def _steps(self, file: BinaryIO, rest: bytes) -> Iterator[int]:
        reader = self._reader
        data = rest or file.read(STEP_BYTES)
        while data:
            self._feed(data)
            yield self._loader.loaded + reader.offset
            data = file.read(STEP_BYTES)
        self._carry_out(reader.feed(self._half))
        self._carry_out(reader.held_back())
        if reader.finish() and self._transaction_at is None:
            return
        if not self._last:
            raise AofFault(
                reader.offset, "the file ends within a command, and is not the last one of the node's own AOF"
            )
        if not (reader.zeros and self._loader.cut_corrupt(self._path, self._valid_size)):
            self._loader.cut(self._path, self._valid_size)
        self._replay.forget_transaction()

    def _feed(self, data: bytes) -> None:
        """Execute a chunk, on the compiled data plane where possible."""
        reader, fast_path = self._reader, self._loader.fast_path
        data, self._half = self._half + data, b""
        at = 0
        while at < len(data):
            end = len(data) if fast_path is None else -1
            if fast_path is not None and reader.stands_between and self._transaction_at is None:
                try:
                    done, end = self._loader.carry_out_fast(self._replay, fast_path, data, at)
                except ReplayFault as fault:
                    raise self._refusal(fault, f"after offset {reader.offset}") from None
                reader.skip(done - at)
                at = done
                if data.startswith(b"#", at):
                    end = data.find(b"\n", at) + 1
                if end == 0 and len(data) - at <= _HALF_MOST:
                    self._half = data[at:]
                    return
            if end <= 0:
                # A value may be full of such lines, so the pieces double until its command is complete.
                found = _PAUSE.search(data, at + reader.held)
                end = len(data) if found is None else found.end()
            self._carry_out(reader.feed(data[at:end]))
            at = end

    def _carry_out(self, runs: list[Run]) -> None:
        for run in runs:
            try:
                begun = self._loader.carry_out(self._replay, run)
            except ReplayFault as fault:
                raise self._refusal(fault, f"at offset {run.place(fault.index)}") from None
            if begun is not None:
                self._transaction_at = run.place(begun)
            elif not self._replay.inside_transaction:
                self._transaction_at = None
