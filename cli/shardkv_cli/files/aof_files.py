"""Reads the files of an AOF for the tools, and truncates them."""

import shutil
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from shardkv_node.disk.durable_files import sync_folder
from shardkv_node.disk.found_journal import FoundJournal, settle_journal
from shardkv_node.platforms import sync

from shardkv.cluster.migration import slot_state
from shardkv.engine.modules.tables import tables_with
from shardkv.persist.aof import journal, whole
from shardkv.persist.aof import manifest as manifests
from shardkv.persist.aof.checking import Damage, FileCheck
from shardkv.persist.aof.manifest import ManifestFault

from ..exits import Failure
from ..render import show

CHUNK: Final = 1 << 18
_UNKNOWN_NAMED: Final = 10


@dataclass(frozen=True, slots=True)
class Report:
    """The result for one file. ``last``: it is the last file, so it may be truncated."""

    path: Path
    size: int
    sound: int
    keys: int
    commands: int
    snapshot: bool
    damage: Damage | None
    last: bool
    created: int | None = None
    timestamps: Sequence[tuple[int, int]] = ()
    untimed: Collection[int] = ()  #: see ``FileCheck``
    modified: int = 0  #: in Unix seconds
    #: each packed ``SlotState`` among the commands, after an offset between the preceding timestamp and itself
    slot_states: Sequence[tuple[int, bytes]] = ()
    unknown: Sequence[str] = ()  #: the names of the first few commands that are not built in
    journal: Path | None = None  #: the journal that has completed the file for this report, if that was necessary

    def document(self) -> dict[str, Any]:
        """The report as a JSON document."""
        return {
            "file": str(self.path),
            "size": self.size,
            "sound_up_to": self.sound,
            "keys": self.keys,
            "commands": self.commands,
            **({"unknown_commands": list(self.unknown)} if self.unknown else {}),
            **({"completed_from": str(self.journal)} if self.journal else {}),
            "error": None
            if self.damage is None
            else {"offset": self.damage.offset, "reason": self.damage.reason, "torn": self.damage.torn},
        }

    def line(self) -> str:
        """The report as a line of text."""
        holds = f"{self.keys} keys in a snapshot, " if self.snapshot else ""
        text = f"{self.path}: {self.size} bytes, {holds}{self.commands} commands"
        if self.journal is not None:
            text += f", of which the last are only in {self.journal.name}"
        if self.damage is None:
            return f"{text}: {'well-formed' if self.unknown else 'sound'}"
        return (
            f"{text}, valid up to byte {self.sound} ({self.size - self.sound} bytes after it); at byte "
            f"{self.damage.offset}: {self.damage.reason}"
        )


def refuses(words: list[bytes]) -> str | None:
    """Why a node would reject a command, judging by its name."""
    if words[0].decode("latin-1").lower() in tables_with().commands:
        return None
    return f"there is no command '{words[0][:64].decode('utf-8', 'backslashreplace')}'"


def files_of(path: Path) -> list[Path]:
    """The files to check: those that a manifest lists, in order, or the file itself. Raises Failure."""
    if not path.name.endswith(".manifest"):
        return [path]
    try:
        manifest = manifests.read(path.read_bytes(), path.name.removesuffix(".manifest"))
    except OSError as error:
        raise Failure(f"{path}: {error.strerror or error}") from error
    except ManifestFault as fault:
        raise Failure(f"{path} is not a valid manifest: {fault}") from None
    return [path.parent / part.name for part in manifest.parts]


def examine(path: Path, *, last: bool, any_command: bool = False) -> Report:
    """Read a file to its end. A command that is not built in may be a module's, so it is no damage. With
    ``any_command`` it is not even reported. Raises Failure."""
    unknown: list[str] = []
    slot_states: list[tuple[int, bytes]] = []

    def inspect(words: list[bytes]) -> str | None:
        if words[0] == b"REPLCONF" and words[3:-1] == [slot_state.FIELD]:
            slot_states.append((check.sound, words[-1]))
        if not any_command and len(unknown) < _UNKNOWN_NAMED and refuses(words):
            name = words[0][:64].decode("utf-8", "backslashreplace")
            unknown.extend([name] * (name not in unknown))
        return None

    check = FileCheck(inspect)
    try:
        journals = filter(None, map(FoundJournal.read, _journals_of(path)))
        needed = next((found for found in journals if found.is_needed and found.file == path), None)
        for chunk in _chunks(path, None if needed is None else needed.tail):
            check.feed(chunk)
        modified = int(path.stat().st_mtime)
    except OSError as error:
        raise Failure(f"{path}: {error.strerror or error}") from error
    check.finish()
    return Report(
        path,
        check.size,
        check.sound,
        check.keys,
        check.commands,
        check.snapshot,
        check.damage,
        last,
        check.created,
        check.timestamps,
        check.untimed,
        modified,
        slot_states,
        unknown,
        None if needed is None else needed.path,
    )


def _journals_of(path: Path) -> list[Path]:
    """The names of an AOF's files begin like that of its journal."""
    return [each for each in path.parent.glob(f"*{journal.SUFFIX}") if path.name.startswith(f"{each.stem}.")]


def _chunks(path: Path, tail: journal.Tail | None) -> Iterator[bytes]:
    """A file's bytes, with those of a journal in their place. Raises OSError."""
    with path.open("rb") as file:
        if tail is not None:
            while chunk := file.read(min(CHUNK, tail.position - file.tell())):
                yield chunk
            yield tail.data
            file.seek(tail.end)
        while chunk := file.read(CHUNK):
            yield chunk


def complete(path: Path) -> None:
    """Move what the journal of this file's AOF has into the AOF. No node may be writing it. Raises Failure."""
    try:
        for each in _journals_of(path):
            settle_journal(each, lambda _, text: show(text, err=True))
    except OSError as error:
        raise Failure(f"{error.strerror or error}") from error


def forget_whole(path: Path) -> None:
    """The AOF of this file is about to lose writes that were acknowledged. Raises OSError."""
    for note in path.parent.glob(f"*{whole.SUFFIX}"):
        if path.name.startswith(f"{note.stem}."):
            note.unlink()


def backup_of(path: Path) -> Path:
    """An unused name for a backup next to the file."""
    number = 0
    while (copy := path.with_name(f"{path.name}.backup{f'-{number}' if number else ''}")).exists():
        number += 1
    return copy


def cut(report: Report, length: int | None = None) -> Path:
    """Back up a file and truncate it, by default to its valid part. Returns the backup's path. Raises Failure."""
    complete(report.path)
    copy = backup_of(report.path)
    try:
        if report.path.stat().st_size != report.size:
            raise Failure(f"{report.path} has changed since it was read, so it is not cut: stop what writes to it")
        shutil.copy2(report.path, copy)
        with copy.open("rb") as file:
            sync(file.fileno())
        forget_whole(report.path)
        sync_folder(copy.parent)
        with report.path.open("r+b") as file:
            file.truncate(report.sound if length is None else length)
            sync(file.fileno())
    except OSError as error:
        raise Failure(f"{report.path}: {error.strerror or error}") from error
    return copy
