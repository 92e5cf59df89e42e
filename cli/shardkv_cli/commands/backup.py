"""``shardkv-admin backup``: every primary's snapshot in a folder.

It is what ``redis-cli --cluster backup`` writes: an RDB file for each primary, and the manifest ``nodes.json``. A
further file has the cluster's options and users. A backup replaces an earlier one in its folder only once it is
complete.

The primaries are saved one after the other, or those of a single endpoint at one moment. If keys move meanwhile, or a
replica takes over, the nodes concerned are saved again. A snapshot may also hold copies of keys that an atomic
migration was bringing or had taken away, so the layout lists the slots that count.
"""

import hashlib
import json
import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import asdict, replace
from pathlib import Path
from typing import Final

import click
import trio

from ..access import Access
from ..address import Address, address_words
from ..client import connect
from ..cluster.backup_state import fetch_configuration, mark_backup
from ..cluster.change_options import changing_options
from ..cluster.one_moment import save_at_one_moment
from ..confirmation import confirmed
from ..exits import Failure, Unchanged, run
from ..files.backup_configuration import SavedConfiguration
from ..files.backup_folder import DraftFiles, delete_superseded, finish_replacing, keep_unless_replaceable, locked
from ..files.backup_losses import Backup, ids_in
from ..files.backup_manifest import (
    CONFIGURATION,
    CONFIGURATION_FIELD,
    LAYOUT,
    NEW_LAYOUT,
    PART,
    Summary,
    entry_of,
    former_files,
    lacking_slots,
    manifest_in,
    name_of,
)
from ..files.backup_series import kept_in, next_folder, remove_leftovers, thin_out
from ..files.check_backup import snapshots_in
from ..files.point_in_time import shown_time, unix_seconds
from ..files.snapshot_contents import read_contents, size_and_checksum
from ..history import saving as history
from ..planning.single_endpoint import has_transactions
from ..render import Progress, errors_as_json, finish, show
from ..survey.asking import survey
from ..survey.reports import NodeReport, Survey, slots_of
from ..survey.view import parse_info

#: How often a primary is saved at most.
ROUNDS: Final = 5
#: How long the nodes get to agree on the owners of slots, in each round.
SETTLE_SECONDS: Final = 1.0
_ADDRESS: Final = re.compile(r"[a-z]+:/.*|[^/:]+:\d+|\[.*\]:\d+")
_TORN: Final = "Warning: the shards could not be saved at one moment, so the backup may have half of a transaction."


def file_of(node: NodeReport) -> str:
    """The name of a primary's snapshot."""
    return name_of(node.address.host, node.address.port, node.line.id)


class Draft(DraftFiles):
    """The files of a backup that is being made."""

    def summary(self, node: NodeReport) -> Summary:
        """Read a primary's snapshot back. Raises Failure if it could not be restored."""
        path = self._part(file_of(node))
        slots = frozenset((*slots_of(node), *(slot for slot, _ in node.line.importing)))
        try:
            return Summary(*size_and_checksum(path), read_contents(path, slots).keys)
        except Failure as failure:
            raise Failure(f"{failure.message} (no backup was made)") from None


@contextmanager
def disk_errors(folder: Path) -> Iterator[None]:
    """Raises Failure for an OSError of the block."""
    try:
        yield
    except OSError as error:
        raise Failure(f"{folder}: {error.strerror or error} (no backup was made)") from error


@contextmanager
def drafted(folder: Path) -> Iterator[Draft]:
    """A draft for the block. Unless it is settled, its files and any new folder are removed. Raises Failure on disk
    errors."""
    new = not folder.exists()
    draft = Draft(folder)
    try:
        with disk_errors(folder):
            folder.mkdir(parents=True, exist_ok=True)
            with locked(folder):
                finish_replacing(folder)
                try:
                    yield draft
                finally:
                    with suppress(OSError):  # a failing disk may fail this too
                        draft.discard()
    finally:
        with suppress(OSError):
            if new:
                folder.rmdir()  # succeeds only if it is empty


@click.command("backup")
@click.argument("addresses", nargs=-1, required=True, type=address_words, metavar="HOST:PORT...")
@click.argument("folder", type=click.Path(path_type=Path, file_okay=False))
@click.option(
    "--keep",
    type=click.IntRange(min=1),
    metavar="N",
    help="Save to a new dated folder in FOLDER, and then delete all but the last N whole backups of this cluster "
    "there. The last one from before a shard's keys fell by half is kept too.",
)
@click.option(
    "--at",
    type=unix_seconds,
    metavar="TIME",
    help="Save the cluster as it was at the end of this second, from the nodes' history: Unix seconds or ISO 8601.",
)
@changing_options
def backup(
    addresses: tuple[tuple[Address, ...], ...],
    folder: Path,
    keep: int | None,
    yes: bool,
    dry_run: bool,
    access: Access,
    as_json: bool,
    at: int | None = None,
) -> None:
    """Save a snapshot of every primary of the cluster of HOST:PORT to FOLDER.

    Includes all databases and functions, and the cluster's options and users; load it with restore. The cluster records
    the time of the backup for its metrics. Of several addresses, the first that answers is used.

    An earlier backup in FOLDER is replaced once the new one is complete. It is kept in a subfolder if it is of another
    cluster or has more slots, or if the keys of one of its shards have fallen by half. Primaries whose slots change
    meanwhile are saved again; if that does not end, the command fails.

    With --at, the shards are replayed in this process, one at a time, so it needs the memory of one shard. Such a
    backup needs a FOLDER of its own, has no options and users, and is not recorded.
    """
    if at is not None and keep:
        raise click.UsageError("--at does not go with --keep, whose backups are those of their dates")
    if len(addresses) > 1 and _ADDRESS.fullmatch(str(folder)) and not folder.exists():
        raise click.UsageError(
            f"give a FOLDER after the addresses; for a folder of that name, write {folder.absolute()}"
        )
    with errors_as_json(as_json, command="backup", result="failed"), ExitStack() as stack:
        seen = run(lambda: _look_at_any([address for some in addresses for address in some], access))
        if at is not None:
            _backup_at(seen, folder, at, access, dry_run=dry_run, as_json=as_json)
            return
        names = [file_of(node) for node in heads_of(seen)]
        former = [] if keep else former_files(folder)
        shards = run(lambda: _shard_ids(seen, access))
        if dry_run:
            finish("backup", "planned", as_json, "Would write:\n  " + "\n  ".join(names), files=names)
            return
        if keep:
            folder = _begin_in_series(folder, stack)
        elif former or any((folder / name).exists() for name in (*names, NEW_LAYOUT)):
            confirmed(f"There is a backup in {folder} already: replace it?", yes=yes)
        sizes, warnings = _save(seen.asked, folder, shards, access, quiet=as_json)
        line = f"{len(sizes)} snapshot(s), {sum(sizes.values())} bytes, in {folder}."
        series = _end_in_series(folder, keep, warnings) if keep else {}
        run(lambda: mark_backup([node.address for node in seen.answering], access, warnings))
    show(*(f"Warning: {warning}." for warning in warnings), err=True)
    for name in ("deleted", "kept"):
        line += f" {name.title()}: {', '.join(series[name])}." if series.get(name) else ""
    finish("backup", "done", as_json, line, files=list(sizes), warnings=warnings, folder=str(folder), **series)


def _backup_at(seen: Survey, folder: Path, second: int, access: Access, *, dry_run: bool, as_json: bool) -> None:
    """Make a backup of an earlier second. It must not replace a later one. Raises Failure."""
    if snapshots_in(folder) or manifest_in(folder).exists():
        raise Unchanged(f"there is a backup in {folder} already", hint="name another folder")
    chooser = run(lambda: history.chooser_for(seen, second, access))
    names = [history.file_of(part) for part in run(lambda: chooser.parts_at(second))]
    if dry_run:
        finish("backup", "planned", as_json, "Would write:\n  " + "\n  ".join(names), files=names, at=second)
        return
    with drafted(folder) as draft, Progress(quiet=as_json) as progress:
        nodes, warnings = run(lambda: history.save_at(chooser, second, draft, access, progress))
        warnings += complete(draft, nodes, None)
    show(*(f"Warning: {warning}." for warning in warnings), err=True)
    names = snapshots_in(folder)
    line = f"{len(names)} snapshot(s) of {shown_time(second)} in {folder}."
    finish("backup", "done", as_json, line, files=names, warnings=warnings, folder=str(folder), at=second)


async def _look_at_any(addresses: Sequence[Address], access: Access) -> Survey:
    """The cluster as the first node sees it that allows a backup. Raises Failure."""
    reasons = []
    for address in addresses:
        try:
            heads_of(seen := await survey(address, access))
        except Failure as failure:
            if len(addresses) == 1:
                raise
            reasons.append(failure.message)
        else:
            return seen
    raise Failure("; ".join(dict.fromkeys(reasons)) or "no address is given")


def _begin_in_series(home: Path, stack: ExitStack) -> Path:
    """Lock the folder of dated backups, and make a new one there. Raises Failure."""
    with disk_errors(home):
        home.mkdir(parents=True, exist_ok=True)
        stack.enter_context(locked(home))
        remove_leftovers(home)
        (folder := next_folder(home)).mkdir(0o700)
        stack.callback(remove_leftovers, home)
    return folder


def _end_in_series(folder: Path, count: int, warnings: list[str]) -> dict[str, list[str]]:
    """Delete older backups. Returns their names, and those of the backups that are kept. Raises Failure."""
    try:
        deleted, more = thin_out(folder, count)
    except OSError as error:
        raise Failure(f"{folder} is whole, but older backups cannot be deleted: {error}") from error
    warnings += more
    return {"deleted": [each.name for each in deleted], "kept": [each.name for each in kept_in(folder.parent)]}


def _save(
    address: Address, folder: Path, shards: Mapping[str, str], access: Access, *, quiet: bool
) -> tuple[dict[str, int], list[str]]:
    """Make a backup in a folder. Returns the size of each snapshot, and warnings. Raises Failure."""
    warnings: list[str] = []
    with drafted(folder) as draft:
        seen, sizes = run(lambda: fetch(address, draft, access, quiet=quiet))
        heads = heads_of(seen)
        configuration = run(lambda: fetch_configuration([node.address for node in heads], access, warnings))
        more = {
            node.line.id: {"snapshot": asdict(draft.summary(node)), "shard": shards.get(node.line.id)} for node in heads
        }
        warnings += complete(draft, [node | more.get(str(node["name"]), {}) for node in layout(seen)], configuration)
    return sizes, warnings


def complete(draft: Draft, nodes: Sequence[dict[str, object]], configuration: SavedConfiguration | None) -> list[str]:
    """Make a draft's snapshots the backup of its folder, and return warnings. ``nodes`` are the lines of the manifest,
    with a ``snapshot`` for each of those files. Raises OSError and Failure."""
    folder, manifest = draft.folder, list(nodes)
    if configuration:
        with draft.opened(CONFIGURATION, private=True) as target:
            target.write(packed := configuration.packed())
        manifest[0] = manifest[0] | {CONFIGURATION_FIELD: hashlib.sha256(packed).hexdigest()}
    with draft.opened(LAYOUT) as target:
        target.write(json.dumps(manifest, indent=2).encode() + b"\n")
    entries = [entry_of(node) for node in manifest if "snapshot" in node]
    parts = [replace(entry, name=entry.name + PART) for entry in entries]
    warnings = keep_unless_replaceable(Backup(folder, parts, ids_in(manifest)))
    draft.settle()
    try:
        warnings += [
            f"{each} was deleted, because later kept backups stand for it" for each in delete_superseded(folder)
        ]
    except OSError as error:
        raise Failure(f"{folder} is whole, but older backups cannot be deleted: {error}") from error
    warnings += filter(None, [lacking_slots(entries)])
    if others := sorted(set(snapshots_in(folder)) - {entry.name for entry in entries}):
        warnings.append(f"restore refuses {folder} while it also has {', '.join(others)}")
    return warnings


async def _shard_ids(seen: Survey, access: Access) -> dict[str, str]:
    """The id of each primary's shard, if it tells one. That id stays when all nodes of the shard are replaced."""
    ids = {}
    for node in heads_of(seen):
        async with connect(node.address, access) as client:
            if isinstance(reply := await client.call("CLUSTER", "MYSHARDID"), bytes):
                ids[node.line.id] = reply.decode(errors="replace")
    return ids


def heads_of(seen: Survey) -> list[NodeReport]:
    """The primaries that own or import slots, each with its own line. Raises Failure if one is unreachable."""
    heads = [replace(node, line=node.own) for node in seen.nodes if node.own is not None and node.own.is_primary]
    targets = {target for node in heads for _, target in node.line.migrating}
    lost = [str(n.address) for n in seen.nodes if n.failure is not None and (n.line.slots or n.line.id in targets)]
    if lost:
        raise Failure(f"unreachable primaries: {', '.join(lost)}; the backup would be incomplete")
    if not any(node.line.slots for node in (*heads, *seen.nodes)):
        raise Failure(f"{seen.asked} is part of a cluster that serves no slots (no backup was made)")
    return [node for node in heads if node.line.slots or node.line.importing]


def has_one_owner_each(seen: Survey, heads: Sequence[NodeReport]) -> bool:
    """Whether each slot that any node knows as assigned is claimed by exactly one primary."""
    claimed = [slot for node in heads for slot in slots_of(node)]
    ranges = {ends for node in seen.nodes for line in node.view or () for ends in line.slots}
    return sorted(claimed) == sorted({slot for first, last in ranges for slot in range(first, last + 1)})


async def state_of(node: NodeReport, access: Access) -> tuple[object, ...]:
    """What changes when keys move from or to a primary, or it restarts. A slot that leaves and returns changes its
    epoch."""
    async with connect(node.address, access) as client:
        server, commands = [parse_info(await client.text("INFO", name)) for name in ("server", "commandstats")]
    moves = [commands.get(f"cmdstat_{name}", "").partition(",")[0] for name in ("migrate", "restore-asking")]
    line = node.line
    return line.slots, line.migrating, line.importing, line.epoch, server.get("run_id"), *moves


async def fetch(address: Address, draft: Draft, access: Access, *, quiet: bool) -> tuple[Survey, dict[str, int]]:
    """Download each primary's snapshot, and again for those that have changed since. Returns the layout that they
    match, and the size of each file. Raises Failure."""
    saved: dict[str, tuple[tuple[object, ...], int]] = {}
    may_be_torn = False

    async def save(node: NodeReport) -> None:
        async with connect(node.address, access) as client:
            with disk_errors(draft.folder), draft.opened(name := file_of(node)) as target:
                saved[name] = states[name], await client.snapshot(target.write)
        progress.update("Snapshots saved", len(saved), len(heads))

    async with connect(address, access) as client:
        spans = await has_transactions(client)
    with Progress(quiet=quiet) as progress:
        for rounds_left in reversed(range(ROUNDS + 1)):
            seen = await survey(address, access)
            heads = heads_of(seen)
            if not has_one_owner_each(seen, heads):
                await trio.sleep(SETTLE_SECONDS)
                continue
            states = {file_of(node): await state_of(node, access) for node in heads}
            saved = {name: snapshot for name, snapshot in saved.items() if snapshot[0] == states.get(name)}
            if len(saved) == len(heads):
                if may_be_torn:
                    show(_TORN, err=True)
                return seen, {name: saved[name][1] for name in states}
            if rounds_left and spans and sum(bool(node.line.slots) for node in heads) > 1:
                saved.clear()
                may_be_torn = not await save_at_one_moment(heads, access, save)
            for node in heads if rounds_left else ():
                if file_of(node) not in saved:
                    await save(node)
    raise Failure("slots kept moving, or nodes disagree about their owners (no backup was made); see check")


def layout(seen: Survey) -> list[dict[str, object]]:
    """The cluster's layout at the time of the backup."""
    return [
        {
            "name": line.id,
            "host": node.address.host,
            "port": node.address.port,
            "replicate": line.primary,
            "slots": [[first, last] for first, last in line.slots],
            "slots_count": line.slot_count,
            "flags": ",".join(flag for flag in line.flags if flag != "myself"),
            "current_epoch": line.epoch,
            "saved_slots": [*line.slots, *((slot, slot) for slot, _ in line.importing)],
        }
        for node, line in ((node, node.own or node.line) for node in seen.nodes)
    ]
