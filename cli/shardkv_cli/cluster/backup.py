"""``shardkv-admin backup``: every primary's snapshot in a folder.

It is what ``redis-cli --cluster backup`` writes: an RDB file for each primary, and ``nodes.json`` with the layout. A
backup replaces an earlier one in its folder only once it is complete.
"""

from __future__ import annotations

import json
import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import IO, Final

import click

from ..access import Access
from ..address import Address, address_word
from ..client import connect
from ..exits import Failure, run
from ..render import Progress, errors_as_json
from .change_options import changing_options, confirmed, look
from .members import finish
from .survey import NodeReport, Survey

LAYOUT: Final = "nodes.json"


def name_of(host: object, port: object, node: object) -> str:
    """The name of a primary's snapshot."""
    return f"redis-node-{host}-{port}-{node}.rdb"


def file_of(node: NodeReport) -> str:
    """The same, for a node."""
    return name_of(node.address.host, node.address.port, node.line.id)


class Draft:
    """Temporary files that are renamed into place together."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._names: list[str] = []

    @contextmanager
    def opened(self, name: str) -> Iterator[IO[bytes]]:
        """A file to write in the block, fsynced afterwards. Raises OSError."""
        self._names.append(name)
        with self._part(name).open("wb") as target:
            yield target
            target.flush()
            os.fsync(target.fileno())

    def _part(self, name: str) -> Path:
        return self._folder / f"{name}.part"

    def settle(self, former: Sequence[str]) -> None:
        """Rename all files into place and delete the rest of an earlier backup. Raises OSError."""
        for name in self._names:
            self._part(name).replace(self._folder / name)
        for name in set(former) - set(self._names):
            (self._folder / name).unlink(missing_ok=True)
        self._names = []

    def discard(self) -> None:
        """Delete the remaining temporary files."""
        for name in self._names:
            self._part(name).unlink(missing_ok=True)


@contextmanager
def drafted(folder: Path) -> Iterator[Draft]:
    """A draft for the block. Unless it is settled, its files and any new folder are removed. Raises Failure on disk
    errors."""
    new = not folder.exists()
    draft = Draft(folder)
    try:
        folder.mkdir(parents=True, exist_ok=True)
        yield draft
    except OSError as error:
        raise Failure(f"{folder}: {error.strerror or error} (no backup was made)") from error
    finally:
        with suppress(OSError):  # a failing disk may fail this too
            draft.discard()
            if new:
                folder.rmdir()  # succeeds only if it is empty


def former_files(folder: Path) -> list[str]:
    """The snapshots of the folder's existing backup, from its layout file. Raises Failure if that file is not a
    backup's."""
    try:
        nodes: list[dict[str, object]] = json.loads((folder / LAYOUT).read_bytes())
        if not isinstance(nodes, list):
            raise TypeError
        names = [name_of(node["host"], node["port"], node["name"]) for node in nodes]
    except FileNotFoundError:
        return []
    except OSError as error:
        raise Failure(f"{folder / LAYOUT}: {error.strerror}") from error
    except (ValueError, TypeError, KeyError):
        raise Failure(f"{folder / LAYOUT} does not belong to a backup; choose another folder") from None
    return [name for name in names if "/" not in name and (folder / name).exists()]


@click.command("backup")
@click.argument("address", type=address_word, metavar="HOST:PORT")
@click.argument("folder", type=click.Path(path_type=Path, file_okay=False))
@changing_options
def backup(address: Address, folder: Path, yes: bool, dry_run: bool, access: Access, as_json: bool) -> None:
    """Save a snapshot of every primary of the cluster of HOST:PORT to FOLDER.

    Includes all databases and functions; load it with restore. An earlier backup in FOLDER is replaced once the new one
    is complete.
    """
    with errors_as_json(as_json, command="backup", result="failed"):
        seen = run(lambda: look(address, access, sound=False))
        heads = [node for node in seen.nodes if node.line.is_primary]
        lost = [str(node.address) for node in heads if node.failure is not None and node.line.slots]
        if lost:
            raise Failure(f"unreachable primaries: {', '.join(lost)}; the backup would be incomplete")
        heads = [node for node in heads if node.failure is None]
        names = [file_of(node) for node in heads]
        former = former_files(folder)
        if dry_run:
            finish("backup", "planned", as_json, "Would write:\n  " + "\n  ".join(names), files=names)
            return
        if former or any((folder / name).exists() for name in names):
            confirmed(f"There is a backup in {folder} already: replace it?", yes=yes)
        with drafted(folder) as draft:
            total = run(lambda: fetch(heads, draft, access, quiet=as_json))
            with draft.opened(LAYOUT) as target:
                target.write(json.dumps(layout(seen), indent=2).encode() + b"\n")
            draft.settle(former)
    finish("backup", "done", as_json, f"{len(names)} snapshot(s), {total} bytes, in {folder}.", files=names)


async def fetch(heads: Sequence[NodeReport], draft: Draft, access: Access, *, quiet: bool) -> int:
    """Download each primary's snapshot and return the total bytes. Raises Failure and OSError."""
    total = 0
    with Progress(quiet=quiet) as progress:
        for done, node in enumerate(heads, 1):
            async with connect(node.address, access) as client:
                with draft.opened(file_of(node)) as target:
                    total += await client.snapshot(target.write)
            progress.update("Snapshots saved", done, len(heads))
    return total


def layout(seen: Survey) -> list[dict[str, object]]:
    """The cluster's layout at the time of the backup."""
    return [
        {
            "name": node.line.id,
            "host": node.address.host,
            "port": node.address.port,
            "replicate": node.line.primary,
            "slots": [[first, last] for first, last in node.line.slots],
            "slots_count": node.line.slot_count,
            "flags": ",".join(node.line.flags),
            "current_epoch": node.line.epoch,
        }
        for node in seen.nodes
    ]
