"""``shardkv-admin restore``: all functions, search indexes and keys of a backup into a cluster.

The layout may differ from the original: each key goes to its slot's current owner, and functions to all primaries.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import AsyncExitStack
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final, TypeAlias

import click
from click.types import convert_type

from shardkv.config import Config
from shardkv.errors import ReplyError
from shardkv.keyspace.slots import key_slot
from shardkv.persist.rdb.events import Library, ModuleAux, Repaired, Select
from shardkv.persist.rdb.faults import RdbFault
from shardkv.persist.rdb.packing import Packing

from ..access import Access
from ..address import Address, address_word
from ..client import Client, connect, each
from ..exits import Failure, run
from ..files.point_in_time import restore_folders, unix_seconds
from ..files.rdb_walk import readable
from ..module_data import requests_for
from ..render import Progress, errors_as_json, finish
from ..restoring import events_of, restore_request
from .backup import saved_slots
from .change_options import changing_options, confirmed, if_unfinished, look, primaries_of, print_lines
from .migration.plan import slots_of
from .survey import NodeReport, Survey

#: Requests, and about how many bytes, that a node gets before its replies are read.
PORTION: Final = 200
PORTION_BYTES: Final = 4 << 20

Request: TypeAlias = tuple[bytes, ...]


@dataclass(slots=True)
class Contents:
    """A summary of a snapshot's contents."""

    keys: int = 0
    database: int = 0  #: the highest with keys
    libraries: list[bytes] = field(default_factory=list)
    module_data: list[ModuleAux] = field(default_factory=list)
    remarks: list[str] = field(default_factory=list)


def restores_of(path: Path, contents: Contents | None = None) -> Iterator[tuple[int, int, Request]]:
    """The keys of a snapshot as (database, slot, RESTORE without REPLACE); all else goes to ``contents``. Raises
    Failure for a file that is not a complete snapshot."""
    packing, found = Packing.of(Config()), contents or Contents()
    database, slots = 0, saved_slots(path.parent).get(path.name)
    try:
        with path.open("rb") as source:
            for event in events_of(source):
                if isinstance(event, tuple):
                    slot = key_slot(event[0])
                    if slots is not None and slot not in slots:
                        continue  # a copy of a key that another primary owned
                    found.keys += 1
                    found.database = max(found.database, database)
                    yield database, slot, tuple(restore_request(event, packing))
                elif isinstance(event, Select):
                    database = event.index
                elif isinstance(event, Library):
                    found.libraries.append(event.code)
                elif isinstance(event, ModuleAux):
                    found.module_data.append(event)
                elif isinstance(event, Repaired):
                    found.remarks.append(f"{path.name}: {readable(event.key[:64])}: {event.reason}")
    except RdbFault as fault:
        raise Failure(f"{path}: {fault}") from None
    except OSError as error:
        raise Failure(f"{path}: {error.strerror}") from None


def contents_of(path: Path) -> Contents:
    """Read a snapshot to its end. Raises Failure."""
    contents = Contents()
    for _ in restores_of(path, contents):
        pass
    return contents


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
@changing_options
def restore(
    places: tuple[str, ...], replace: bool, at: int | None, yes: bool, dry_run: bool, access: Access, as_json: bool
) -> None:
    """Load the functions and keys of all snapshots (*.rdb) in FOLDER into the cluster of HOST:PORT.

    To resume after an interruption, run it again. Keys already restored are kept, or overwritten with --replace.

    With --at, remove the later writes from all AOFs below the folders of stopped nodes, and keep backups.
    """
    if at is None and len(places) != 2:
        raise click.UsageError("give HOST:PORT and FOLDER, or --at TIME and the folders of stopped nodes")
    if at is not None and (replace or not all(Path(place).exists() or ":" not in place for place in places)):
        raise click.UsageError("--at works on the folders of stopped nodes, without HOST:PORT or --replace")
    as_folder = click.Path(path_type=Path, file_okay=False, exists=True)
    if at is None:
        address = convert_type(address_word)(places[0])
        load_backup(address, as_folder(places[1]), replace, yes, dry_run, access, as_json)
        return
    with errors_as_json(as_json, command="restore", result="failed"):
        restore_folders(list(map(as_folder, places)), at, yes=yes, dry_run=dry_run, as_json=as_json)


def load_backup(
    address: Address, folder: Path, replace: bool, yes: bool, dry_run: bool, access: Access, as_json: bool
) -> None:
    """Load the snapshots of a folder into a running cluster."""
    with errors_as_json(as_json, command="restore", result="failed"):
        seen = run(lambda: look(address, access))
        files = sorted(folder.glob("*.rdb"))
        if not files:
            raise Failure(f"there is no *.rdb in {folder}")
        found = [contents_of(path) for path in files]  # every file is validated before anything is written
        keys, highest = sum(contents.keys for contents in found), max(contents.database for contents in found)
        libraries = list(dict.fromkeys(code for contents in found for code in contents.libraries))
        definitions = requests_for([record for contents in found for record in contents.module_data], replace=replace)
        print_lines(
            as_json, *(f"  {path.name}: {contents.keys} key(s)" for path, contents in zip(files, found, strict=True))
        )
        print_lines(as_json, *(f"  repaired: {remark}" for contents in found for remark in contents.remarks))
        run(lambda: refuse_too_many_databases(seen, highest, access))
        if dry_run:
            finish("restore", "planned", as_json, "Nothing was changed (--dry-run).", keys=keys)
            return
        functions = f" and {len(libraries)} function library(s)" if libraries else ""
        overwriting = ", overwriting those that exist" if replace else ""
        confirmed(f"Restore {keys} key(s){functions}{overwriting}?", yes=yes)
        loaded = run(lambda: load_functions(seen, libraries, replace, access))
        run(lambda: define(seen, definitions, access))
        with if_unfinished("the backup is restored in part: to finish, repeat the command"):
            sent = run(lambda: restore_keys(seen, files, keys, replace, access, quiet=as_json))
    line = f"{sent.restored} key(s) restored" + (f", {sent.kept} kept as they were." if sent.kept else ".")
    if libraries:
        line += f" {loaded} of {len(libraries)} function library(s) loaded."
    finish("restore", "done", as_json, line, restored=sent.restored, kept=sent.kept, functions=loaded)


async def refuse_too_many_databases(seen: Survey, highest: int, access: Access) -> None:
    """Raises Failure if a primary lacks the highest database that the backup has keys in."""
    if not highest:
        return
    for node in primaries_of(seen):
        async with connect(node.address, access) as client:
            if isinstance(await client.call("SELECT", highest), ReplyError):
                raise Failure(
                    f"the backup has keys in database {highest}, and {node.address} has no such database; start the "
                    f"nodes with --cluster-databases {highest + 1} (nothing was changed)"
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
                elif not (reply.text.startswith("ERR Library") and reply.text.endswith("already exists")):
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
    seen: Survey, files: Sequence[Path], total: int, replace: bool, access: Access, *, quiet: bool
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
                for place in restores_of(path):
                    await sender.add(*place)
                    done += 1
                    if done % PORTION == 0:
                        progress.update("Keys sent", done, total)
            await sender.flush()
            progress.update("Keys sent", total, total)
    return sender
