"""``shardkv-admin check-backup``: compares a backup's folder with its manifest, as ``restore`` does first."""

import re
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

import click

from shardkv.cluster.topology.nodes import slots_of

from ..access import json_option
from ..exits import Failure
from ..render import errors_as_json, finish, show
from ..slots import SLOTS, show_ranges, to_ranges
from .backup_configuration import Unreadable, read_configuration
from .backup_manifest import (
    CONFIGURATION,
    LAYOUT,
    NEW_LAYOUT,
    PART,
    Entry,
    former_files,
    lacking_slots,
    manifest_in,
    read_manifest,
)
from .snapshot_contents import Contents, read_contents, size_and_checksum, slot_state_of

_NAME_IN_A_BACKUP: Final = re.compile(r"redis-node-.*-[0-9a-f]{40}\.rdb")


@dataclass(slots=True)
class Verified:
    """The intact snapshots of a folder, what is wrong with the folder, and what could not be checked."""

    intact: dict[Entry, Contents] = field(default_factory=dict)
    problems: list[str] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)

    @property
    def keys(self) -> int:
        return sum(contents.keys for contents in self.intact.values())

    def report(self, *, as_json: bool) -> None:
        """Print a line for each intact snapshot, and the warnings."""
        show(*(f"  {entry.name}: {contents.keys} key(s)" for entry, contents in self.intact.items()), err=as_json)
        show(*(f"  repaired: {remark}" for each in self.intact.values() for remark in each.remarks), err=as_json)
        show(*(f"Warning: {warning}." for warning in self.warnings), err=True)


def snapshots_in(folder: Path) -> list[str]:
    """The names of a folder's snapshots, without the files in which macOS copies their attributes."""
    return sorted(path.name for path in folder.glob("*.rdb") if not path.name.startswith("._"))


def verify(folder: Path) -> Verified:
    """Read every snapshot of a backup, or of a folder with plain snapshots."""
    result, present = Verified(), snapshots_in(folder)
    try:
        entries = read_manifest(folder)
    except Failure as failure:
        result.problems.append(failure.message)
        entries = None
    if entries is None:
        entries = _without_manifest(folder, present, result)
    else:
        if not all(entry.summary for entry in entries):
            result.warnings.append(f"{LAYOUT} has no checksums, so a snapshot from another backup would go unnoticed")
        result.warnings += filter(None, [lacking_slots(entries)])
        if manifest_in(folder).name == NEW_LAYOUT:
            present = _while_replacing(folder, present, entries)
    for entry in entries:
        lost = f" (slots {show_ranges(to_ranges(entry.slots))})" if entry.slots else ""
        if entry.name in present:
            try:
                result.intact[entry] = _read(folder / entry.name, entry)
            except Failure as failure:
                result.problems.append(failure.message + lost)
        elif entry.is_required:
            result.problems.append(f"{entry.name} is missing{lost}")
    listed = {entry.name for entry in entries}
    result.problems += [f"{name} is not listed in {LAYOUT}" for name in present if name not in listed]
    if not present:
        result.problems.append(f"there is no *.rdb in {folder}")
    return result


def _while_replacing(folder: Path, present: list[str], entries: list[Entry]) -> list[str]:
    """The snapshots of a folder, without what is left of the backup that the one with these entries has replaced."""
    replaced = {entry.name.removesuffix(PART) for entry in entries}
    with suppress(Failure):
        replaced.update(former_files(folder))
    new = [entry.name for entry in entries if (folder / entry.name).exists()]
    return [*new, *(name for name in present if name not in replaced)]


def _without_manifest(folder: Path, names: list[str], result: Verified) -> list[Entry]:
    """Plain snapshots are taken as they are. Those of a backup must show by themselves that none is missing."""
    of_backup = list(filter(_NAME_IN_A_BACKUP.fullmatch, names))
    entries = {name: Entry(name) for name in names}
    for name in of_backup:
        with suppress(Failure):  # the damage is reported when the whole file is read
            if state := slot_state_of(folder / name):
                slots = frozenset(slots_of(state.slots))
                entries[name] = Entry(name, slots, slots.union(state.importing))
    if of_backup and sorted(slot for entry in entries.values() for slot in entry.slots) != list(range(SLOTS)):
        result.problems.append(f"without {LAYOUT}, the snapshots do not show that they cover each slot once")
    elif names:
        result.warnings.append(f"without {LAYOUT}, each snapshot is only checked by itself")
    return list(entries.values())


def _read(path: Path, entry: Entry) -> Contents:
    """Read a snapshot. Raises Failure if it is damaged, or is not the one that the manifest describes."""
    if summary := entry.summary:
        size, checksum = size_and_checksum(path)
        if size != summary.size:
            raise Failure(f"{entry.name} has {size} bytes, and {LAYOUT} lists {summary.size}")
        if checksum != summary.sha256:
            raise Failure(f"{entry.name} does not have the checksum that {LAYOUT} lists")
    elif entry.slots and (state := slot_state_of(path)) and entry.slots.isdisjoint(slots_of(state.slots)):
        raise Failure(f"{entry.name} is the snapshot of another shard")
    if entry.saved_slots is not None and not entry.slots <= entry.saved_slots:
        raise Failure(f"{LAYOUT} contradicts itself about the slots of {entry.name}")
    contents = read_contents(path, entry.saved_slots)
    if summary and contents.keys != summary.keys:
        raise Failure(f"{entry.name} has {contents.keys} key(s), and {LAYOUT} lists {summary.keys}")
    return contents


@click.command("check-backup")
@click.argument("folder", type=click.Path(path_type=Path, file_okay=False, exists=True))
@json_option
def check_backup(folder: Path, as_json: bool) -> None:
    """Check that FOLDER has exactly the files that its nodes.json lists, and that all of them are intact.

    Compares each file's size, checksum and number of keys, and decodes every value. It needs no cluster.
    """
    with errors_as_json(as_json, command="check-backup", result="failed"):
        if not manifest_in(folder).exists():
            raise Failure(f"{folder / LAYOUT} is missing; check-rdb checks a plain snapshot")
        found = verify(folder)
        configuration = None
        try:
            configuration = read_configuration(folder)
        except Unreadable as failure:
            found.warnings.append(f"{failure.message}, so it was not checked")
        except Failure as failure:
            found.problems.append(failure.message)
        found.report(as_json=as_json)
        if configuration:
            show(f"  {CONFIGURATION}: {configuration}", err=as_json)
        if found.problems:
            raise Failure(f"the backup is not intact: {'; '.join(found.problems)}")
    names = [entry.name for entry in found.intact]
    line = f"{folder} is intact: {len(names)} snapshot(s), {found.keys} key(s)."
    finish("check-backup", "intact", as_json, line, files=names, keys=found.keys, warnings=found.warnings)
