"""Completes an AOF from the journal that a kill or a power cut has left (``shardkv.persist.aof.journal``)."""

import os
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from shardkv.persist.aof import journal
from shardkv.persist.aof.journal import Tail

from .. import platforms
from .durable_files import sync_folder, write_atomically


def journal_path(folder: Path, name: str) -> Path:
    """The journal of the AOF with this name."""
    return folder / f"{name}{journal.SUFFIX}"


@dataclass(frozen=True, slots=True)
class FoundJournal:
    """A journal that has records."""

    path: Path
    tail: Tail
    file: Path | None  #: the file that the records continue; None if it has been cut, replaced or written since
    is_needed: bool  #: that file lacks some of their bytes

    @classmethod
    def read(cls, path: Path) -> FoundJournal | None:
        """None if there is no journal, or if it is empty. Raises OSError."""
        if not os.path.isfile(path) or (tail := journal.read(path.read_bytes())) is None:
            return None
        file, found = path.parent / os.path.basename(os.fsdecode(tail.name)), b""
        with suppress(FileNotFoundError), file.open("rb") as opened:
            opened.seek(tail.position)
            found = opened.read(len(tail.data))
        if not tail.continues(found):
            return cls(path, tail, None, False)
        return cls(path, tail, file, found != tail.data)

    def complete_file(self) -> None:
        """Put the bytes into their file, and on disk. They are written also if they seem to be there, because the
        kernel's cache can have bytes whose fsync has failed. Raises OSError."""
        assert self.file is not None
        status = self.file.stat()
        with self.file.open("r+b") as file:
            file.seek(self.tail.position)
            file.write(self.tail.data)
            file.flush()
            with suppress(PermissionError):  # A start compares this time with the snapshot's.
                os.utime(self.file, ns=(status.st_atime_ns, status.st_mtime_ns))
            platforms.sync(file.fileno())

    def keep_aside(self) -> Path:
        """Save the bytes that continue no file, and return where. Raises OSError."""
        name = f"{self.path.name}.unused-{int(self.path.stat().st_mtime)}"
        write_atomically(path := self.path.with_name(name), self.tail.data)
        return path


def settle_journal(path: Path, log: Callable[[str, str], None]) -> None:
    """Complete the AOF from a journal, and delete that. No node may be writing either. Raises OSError if the AOF lacks
    writes afterwards."""
    if not os.path.isfile(path):
        return
    found = FoundJournal.read(path)
    try:
        if found is not None and found.file is not None:
            found.complete_file()
        elif found is not None:
            kept = found.keep_aside()
            log("warning", f"The AOF was changed after {path} was written. That journal's commands are kept in {kept}.")
    except OSError as error:
        if found is not None and found.is_needed:
            reason = f"{found.file} cannot be completed from {path}: {error.strerror}"
            raise OSError(error.errno, reason) from error
        return
    if found is not None and found.is_needed:
        log("notice", f"Completed {found.file} from {path}, which had the last writes before a power cut.")
    with suppress(OSError):  # Applying it again changes nothing.
        path.unlink()
        sync_folder(path.parent)
