"""``shardkv-admin restore``: all functions, search indexes and keys of a backup into a cluster.

The layout may differ from the original: each key goes to its slot's current owner, and functions to all owners.
The folder is verified before the first write, and every key is looked up after the last.
"""

from __future__ import annotations

import functools
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import AsyncExitStack, suppress
from pathlib import Path
from typing import Final, TypeAlias

import click
from click.types import convert_type

from shardkv.config import Config
from shardkv.errors import ReplyError
from shardkv.persist.rdb.events import Key
from shardkv.persist.rdb.packing import Packing
from shardkv.values.timed import TimedCollection

from ..access import Access
from ..address import Address, address_word
from ..client import Client, connect, each
from ..cluster.change_options import changing_options, if_unfinished, primaries_of
from ..cluster.key_count import KeyCount, evicted_keys
from ..confirmation import confirmed
from ..exits import Failure, Unchanged, Unverified, run
from ..files.backup_manifest import saved_slots
from ..files.check_backup import Verified, verify
from ..files.point_in_time import restore_folders, unix_seconds
from ..files.snapshot_contents import Contents, keys_of, read_contents
from ..module_data import requests_for
from ..render import Progress, errors_as_json, finish, show
from ..restoring import restore_request
from ..server_texts import Error, says
from ..survey.owners import survey_owners
from ..survey.reports import NodeReport, Survey, slots_of
from ..survey.view import parse_info

#: Requests, and about how many bytes, that a node gets before its replies are read.
PORTION: Final = 200
PORTION_BYTES: Final = 4 << 20
_UNFINISHED: Final = (
    "the backup is restored in part. A second run finishes it, but also brings back the keys that clients have deleted "
    "since, such as finished jobs"
)

Request: TypeAlias = tuple[bytes, ...]
#: The slots whose keys are restored, by the name of the snapshot; None for all slots.
SavedSlots: TypeAlias = Mapping[str, frozenset[int] | None]


def restores_of(
    path: Path, contents: Contents | None = None, slots: SavedSlots | None = None
) -> Iterator[tuple[int, int, Request]]:
    """The keys of a snapshot as (database, slot, RESTORE without REPLACE); all else goes to ``contents``. ``slots``
    come from the manifest by default. Raises Failure for a file that is not a complete snapshot."""
    packing, wanted = Packing.of(Config()), (slots or saved_slots(path.parent)).get(path.name)
    for database, slot, key in keys_of(path, wanted, contents or Contents()):
        yield database, slot, tuple(restore_request(key, packing))


def contents_of(path: Path) -> Contents:
    """Read a snapshot to its end. Raises Failure."""
    return read_contents(path, saved_slots(path.parent).get(path.name))


class Sender:
    """Gathers the requests for each primary and sends them in batches."""

    def __init__(self, clients: dict[str, Client], owners: dict[int, str], replace: bool) -> None:
        self._clients = clients
        self._owners = owners
        self._replace = (b"REPLACE",) if replace else ()
        self._waiting: dict[str, list[Request]] = defaultdict(list)
        self._bytes: dict[str, int] = defaultdict(int)
        self._selected: dict[str, int] = defaultdict(int)
        self.restored = 0
        self.kept = 0

    async def add(self, database: int, slot: int, request: Request) -> None:
        """One key. Raises Failure if the cluster refuses it."""
        owner = self._owners.get(slot)
        if owner is None:
            raise Failure(f"slot {slot} is not covered")
        waiting = self._waiting[owner]
        if self._selected[owner] != database:
            self._selected[owner] = database
            waiting.append((b"SELECT", b"%d" % database))
        waiting.append((*request, *self._replace))
        self._bytes[owner] += len(request[3])
        if len(waiting) >= PORTION or self._bytes[owner] >= PORTION_BYTES:
            await self._send(owner)

    async def _send(self, owner: str) -> None:
        requests, self._waiting[owner], self._bytes[owner] = self._waiting[owner], [], 0
        client = self._clients[owner]
        for request, reply in zip(requests, await client.many(requests), strict=True):
            if isinstance(reply, ReplyError) and reply.code == "BUSYKEY":
                self.kept += 1
            elif isinstance(reply, ReplyError):
                verb = request[0].decode()
                raise Failure(f"{client.address} answered {verb} with: {reply.text} ({self.restored} keys restored)")
            elif request[0] == b"RESTORE":
                self.restored += 1

    async def flush(self) -> None:
        """Send what is left."""
        for owner in list(self._waiting):
            if self._waiting[owner]:
                await self._send(owner)


@click.command("restore")
@click.argument("places", nargs=-1, required=True, metavar="HOST:PORT FOLDER | --at TIME FOLDER...")
@click.option("--replace", is_flag=True, help="Overwrite existing keys and functions instead of keeping them.")
@click.option(
    "--at", type=unix_seconds, metavar="TIME", help="Bring AOFs back to this second: Unix seconds or ISO 8601."
)
@click.option(
    "--partial",
    is_flag=True,
    help="Accept that keys are lost: load the intact snapshots of a damaged backup, or go back past a move of slots.",
)
@changing_options
def restore(
    places: tuple[str, ...],
    replace: bool,
    at: int | None,
    yes: bool,
    dry_run: bool,
    access: Access,
    as_json: bool,
    partial: bool = False,
) -> None:
    """Load the functions and keys of the backup or the snapshots (*.rdb) in FOLDER into the cluster of HOST:PORT.

    The folder is verified first, and every key is looked up afterwards. Exit code 3 means that all keys were restored,
    but not all were found then, for example because clients have deleted some.

    To resume after an interruption, run it again. Keys already restored are kept, or overwritten with --replace. Keys
    that clients have deleted since come back.

    With --at, remove the later writes from all AOFs below the folders of stopped nodes, and keep backups.
    """
    if at is None and len(places) != 2:
        raise click.UsageError("give HOST:PORT and FOLDER, or --at TIME and the folders of stopped nodes")
    if at is not None and (replace or not all(Path(place).exists() or ":" not in place for place in places)):
        raise click.UsageError("--at works on the folders of stopped nodes, without HOST:PORT or --replace")
    as_folder = click.Path(path_type=Path, file_okay=False, exists=True)
    if at is None:
        address = convert_type(address_word)(places[0])
        load_backup(address, as_folder(places[1]), replace, yes, dry_run, access, as_json, partial=partial)
        return
    with errors_as_json(as_json, command="restore", result="failed"):
        restore_folders(list(map(as_folder, places)), at, yes=yes, dry_run=dry_run, as_json=as_json, partial=partial)


def load_backup(
    address: Address,
    folder: Path,
    replace: bool,
    yes: bool,
    dry_run: bool,
    access: Access,
    as_json: bool,
    *,
    partial: bool = False,
) -> None:
    """Load the snapshots of a folder into a running cluster."""
    with errors_as_json(as_json, command="restore", result="failed"):
        seen = run(lambda: survey_owners(address, access))
        backup = _restorable(folder, partial=partial, as_json=as_json)
        slots = {entry.name: entry.saved_slots for entry in backup.intact}
        files, found = [folder / name for name in slots], backup.intact.values()
        keys, highest = backup.keys, max(contents.database for contents in found)
        libraries = list(dict.fromkeys(code for contents in found for code in contents.libraries))
        definitions = requests_for([record for contents in found for record in contents.module_data], replace=replace)
        run(lambda: refuse_too_many_databases(seen, highest, access))
        if dry_run:
            finish("restore", "planned", as_json, "Nothing was changed (--dry-run).", keys=keys)
            return
        functions = f" and {len(libraries)} function library(s)" if libraries else ""
        overwriting = ", overwriting those that exist" if replace else ""
        confirmed(f"Restore {keys} key(s){functions}{overwriting}?", yes=yes)
        loaded = run(lambda: load_functions(seen, libraries, replace, access))
        run(lambda: define(seen, definitions, access))
        evicted = run(lambda: _evicted_keys(seen, access))
        with if_unfinished(_UNFINISHED):
            sent = run(lambda: restore_keys(seen, files, keys, replace, access, quiet=as_json, slots=slots))
        try:
            count = run(lambda: _count_keys(seen, folder, slots, keys, access, quiet=as_json))
        except Failure as failure:
            raise run(functools.partial(_verdict, failure, seen, evicted, access)) from None
    line = f"{sent.restored} key(s) restored" + (f", {sent.kept} kept as they were." if sent.kept else ".")
    if libraries:
        line += f" {loaded} of {len(libraries)} function library(s) loaded."
    line += f" {count.found} key(s) counted afterwards" + (
        f", and {count.expired} have expired." if count.expired else "."
    )
    numbers = {"restored": sent.restored, "kept": sent.kept, "counted": count.found, "expired": count.expired}
    finish("restore", "partial" if backup.problems else "done", as_json, line, **numbers, functions=loaded)


def _restorable(folder: Path, *, partial: bool, as_json: bool) -> Verified:
    """Verify a folder and describe it. Raises Failure if it must not be restored."""
    backup = verify(folder)
    if backup.problems and not (partial and backup.intact):
        hint = "--partial restores the intact snapshots" if backup.intact else ""
        raise Unchanged(f"the backup is not intact: {'; '.join(backup.problems)}", hint=hint)
    backup.report(as_json=as_json)
    show(*(f"Warning: {problem}." for problem in backup.problems), err=True)
    return backup


async def refuse_too_many_databases(seen: Survey, highest: int, access: Access) -> None:
    """Raises Failure if a primary lacks the highest database that the backup has keys in."""
    if not highest:
        return
    for node in primaries_of(seen):
        async with connect(node.address, access) as client:
            if isinstance(await client.call("SELECT", highest), ReplyError):
                raise Unchanged(
                    f"the backup has keys in database {highest}, and {node.address} has no such database; start the "
                    f"nodes with --cluster-databases {highest + 1}"
                )


async def load_functions(seen: Survey, libraries: Sequence[bytes], replace: bool, access: Access) -> int:
    """Load the libraries into every primary and return how many were missing on any. Raises Failure."""

    async def load(node: NodeReport) -> set[bytes]:
        new = set()
        async with connect(node.address, access) as client:
            for code in libraries:
                reply = await client.call("FUNCTION", "LOAD", *(["REPLACE"] if replace else []), code)
                if not isinstance(reply, ReplyError):
                    new.add(code)
                elif not says(reply, Error.LIBRARY_EXISTS):
                    raise Failure(f"{node.address} rejected the functions: {reply.text} (no key was restored)")
        return new

    everywhere: set[bytes] = set()
    for loaded in await each(primaries_of(seen), load):
        if isinstance(loaded, Failure):
            raise loaded
        everywhere |= loaded
    return len(everywhere)


async def define(seen: Survey, requests: Sequence[list[bytes]], access: Access) -> None:
    """Give every primary the search indexes and dictionaries. Raises Failure."""
    async with AsyncExitStack() as stack:
        nodes = primaries_of(seen) if requests else []
        clients = [await stack.enter_async_context(connect(node.address, access)) for node in nodes]
        for request in requests:
            for client in clients:
                await client.ask(*request)


async def restore_keys(
    seen: Survey,
    files: Sequence[Path],
    total: int,
    replace: bool,
    access: Access,
    *,
    quiet: bool,
    slots: SavedSlots | None = None,
) -> Sender:
    """Send every key of the files to its slot's owner. Raises Failure."""
    heads = primaries_of(seen)
    owners = {slot: node.line.id for node in heads for slot in slots_of(node)}
    async with AsyncExitStack() as stack:
        clients = {node.line.id: await stack.enter_async_context(connect(node.address, access)) for node in heads}
        for client in clients.values():
            await client.call("CLIENT", "CAPA", "unlimited")  # a key may be larger than proto-max-bulk-len
        sender, done = Sender(clients, owners, replace), 0
        with Progress(quiet=quiet) as progress:
            for path in files:
                for place in restores_of(path, slots=slots):
                    await sender.add(*place)
                    done += 1
                    if done % PORTION == 0:
                        progress.update("Keys sent", done, total)
            await sender.flush()
            progress.update("Keys sent", total, total)
    return sender


async def _evicted_keys(seen: Survey, access: Access) -> int:
    total = 0
    for node in primaries_of(seen):
        async with connect(node.address, access) as client:
            total += await evicted_keys(client)
    return total


class _ChangedSnapshots(Failure):
    """The files no longer have the keys that were sent, so nothing shows that all of them were."""


async def _verdict(failure: Failure, seen: Survey, evicted: int, access: Access) -> Failure:
    """The result of a restore whose keys were all accepted, but not all found. Only eviction shows that any is lost."""
    if isinstance(failure, _ChangedSnapshots):
        return failure
    with suppress(Failure):
        if await _evicted_keys(seen, access) > evicted:
            return Failure(f"{failure.message}. The cluster has evicted keys, because its maxmemory is too low")
    return Unverified(
        f"all keys were restored, but that could not be verified: {failure.message}. Clients may have deleted keys, or "
        "a failover may have lost some. A second restore would bring back what clients have deleted"
    )


async def _count_keys(
    seen: Survey, folder: Path, slots: SavedSlots, total: int, access: Access, *, quiet: bool
) -> KeyCount:
    """Look up every key of the snapshots on its owner. Raises Failure if one is missing and has not expired."""
    count = KeyCount()
    async with AsyncExitStack() as stack:
        owners: dict[int, Client] = {}
        for node in primaries_of(seen):
            owners |= dict.fromkeys(slots_of(node), await stack.enter_async_context(connect(node.address, access)))
        progress = stack.enter_context(Progress(quiet=quiet))
        keys = (key for name, wanted in slots.items() for key in keys_of(folder / name, wanted, Contents()))
        for done, (database, slot, key) in enumerate(keys):
            await count.expect(owners[slot], database, key[0], _end_of(key))
            if done % PORTION == 0:
                progress.update("Keys counted", done, total)
        await count.finish()
        progress.update("Keys counted", total, total)
        for client in set(owners.values()):
            if parse_info(await client.text("INFO", "replication")).get("role") != "master":
                raise Failure(f"{client.address} has failed over")
    if count.found + count.expired != total:
        raise _ChangedSnapshots(f"the snapshots in {folder} have changed during the restore")
    return count


def _end_of(key: Key) -> int | None:
    """When a key expires. A hash or set also ends with its last element."""
    _, value, expires_at, _, _ = key
    if isinstance(value, TimedCollection) and len(fields := value.expiries()) == len(value):
        last = max(fields.values())
        return min(last, expires_at or last)
    return expires_at
