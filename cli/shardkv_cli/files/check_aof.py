"""``shardkv-admin check-aof``: validates an AOF, locates damage and optionally repairs it."""

from __future__ import annotations

import os
import shutil
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import click

from shardkv.engine.modules.tables import tables_with
from shardkv.persist.aof import manifest as manifests
from shardkv.persist.aof.checking import Damage, FileCheck
from shardkv.persist.aof.manifest import ManifestFault

from ..access import json_option
from ..cluster.change_options import confirmed
from ..exits import OK, PROBLEM, Failure
from ..render import emit

CHUNK: Final = 1 << 18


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

    def document(self) -> dict[str, Any]:
        """The report as a JSON document."""
        return {
            "file": str(self.path),
            "size": self.size,
            "sound_up_to": self.sound,
            "keys": self.keys,
            "commands": self.commands,
            "error": None
            if self.damage is None
            else {"offset": self.damage.offset, "reason": self.damage.reason, "torn": self.damage.torn},
        }

    def line(self) -> str:
        """The report as a line of text."""
        holds = f"{self.keys} keys in a snapshot, " if self.snapshot else ""
        text = f"{self.path}: {self.size} bytes, {holds}{self.commands} commands"
        if self.damage is None:
            return f"{text}: sound"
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


def examine(path: Path, *, last: bool) -> Report:
    """Read a file to its end. Raises Failure."""
    check = FileCheck(refuses)
    try:
        with path.open("rb") as file:
            while chunk := file.read(CHUNK):
                check.feed(chunk)
    except OSError as error:
        raise Failure(f"{path}: {error.strerror or error}") from error
    check.finish()
    return Report(path, check.size, check.sound, check.keys, check.commands, check.snapshot, check.damage, last)


def backup_of(path: Path) -> Path:
    """An unused name for a backup next to the file."""
    number = 0
    while (copy := path.with_name(f"{path.name}.backup{f'-{number}' if number else ''}")).exists():
        number += 1
    return copy


def cut(report: Report) -> Path:
    """Back up a file and truncate it to its valid part. Returns the backup's path. Raises Failure."""
    copy = backup_of(report.path)
    try:
        shutil.copy2(report.path, copy)
        with report.path.open("r+b") as file:
            file.truncate(report.sound)
            os.fsync(file.fileno())
    except OSError as error:
        raise Failure(f"{report.path}: {error.strerror or error}") from error
    return copy


def repair(reports: Sequence[Report], *, yes: bool, quiet: bool) -> None:
    """Truncate the last file. Raises Failure if that cannot repair the damage."""
    for report in reports:
        if report.damage is None:
            continue
        if not report.last:
            raise Failure(f"{report.path} can't be repaired: it is not the last file, and later files depend on it")
        if report.snapshot and not report.sound:
            raise Failure(f"{report.path} can't be repaired: its RDB preamble is damaged")
        lost = report.size - report.sound
        confirmed(f"Truncate {report.path} from {report.size} to {report.sound} bytes ({lost} are lost)?", yes=yes)
        copy = cut(report)
        if not quiet:
            click.echo(f"{report.path} was truncated to {report.sound} bytes; the original is in {copy}")


@click.command("check-aof")
@click.argument("file", type=click.Path(path_type=Path), metavar="FILE")
@click.option("--fix", is_flag=True, help="Truncate the last file to its valid part, and keep a backup.")
@click.option("--yes", is_flag=True, help="Do not ask for confirmation.")
@json_option
def check_aof(file: Path, fix: bool, yes: bool, as_json: bool) -> None:
    """Check an append-only file (AOF) and report its contents, or where and how it is damaged.

    FILE is a manifest (all its files are read), a single log file, or a base.
    """
    paths = files_of(file)
    reports = [examine(path, last=path == paths[-1]) for path in paths]
    damaged = any(report.damage is not None for report in reports)
    if not as_json:
        for report in reports:
            click.echo(report.line(), err=report.damage is not None)
    if damaged and fix:
        repair(reports, yes=yes, quiet=as_json)
    if as_json:
        emit({"command": "check-aof", "files": [report.document() for report in reports], "fixed": damaged and fix})
    elif not damaged:
        click.echo(f"{file} is valid.")
    elif not fix and all(report.damage is None or report.last for report in reports):
        click.echo("--fix truncates it there, and keeps a copy.", err=True)
    sys.exit(PROBLEM if damaged and not fix else OK)
