"""``shardkv-admin restore``: the functions, search indexes and keys of a backup into a cluster.

The layout may differ from the original: each key goes to its slot's current owner, and functions to all owners.
The folder is verified before the first write, and every key is looked up after the last.
"""

import functools
from collections.abc import Sequence
from contextlib import AsyncExitStack, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import click
from click.types import convert_type

from shardkv.errors import ReplyError

from ..access import Access
from ..address import Address, address_word
from ..client import connect, each
from ..cluster.change_options import changing_options, if_unfinished, primaries_of
from ..cluster.key_count import evicted_keys
from ..confirmation import confirmed
from ..exits import Failure, Unchanged, Unverified, run
from ..files.backup_configuration import SavedConfiguration, read_configuration
from ..files.check_backup import Verified, verify
from ..files.point_in_time import restore_folders, unix_seconds
from ..module_data import requests_for
from ..render import errors_as_json, finish, show
from ..restoration.chosen_keys import ChosenKeys, KeyFilter
from ..restoration.configuration import described, refuse_unfitting, set_options, set_users
from ..restoration.loading import ChangedSnapshots, count_keys, send_keys
from ..restoration.preview import Preview
from ..server_texts import Error, says
from ..survey.owners import survey_owners
from ..survey.reports import NodeReport, Survey

_UNFINISHED: Final = (
    "the backup is restored in part. A second run finishes it, but also brings back the keys that clients have deleted "
    "since, such as finished jobs"
)


@dataclass(frozen=True, slots=True)
class Wishes:
    """What the command line asks of a restore into a running cluster."""

    keys: KeyFilter
    replace: bool
    partial: bool
    config: bool


@click.command("restore")
@click.argument("places", nargs=-1, required=True, metavar="HOST:PORT FOLDER | --at TIME FOLDER...")
@click.option("--replace", is_flag=True, help="Overwrite existing keys and functions instead of keeping them.")
@click.option("--match", metavar="PATTERN", help="Only keys that match this glob-style pattern.")
@click.option("--db", type=click.IntRange(0), help="Only keys of this database.")
@click.option(
    "--config",
    is_flag=True,
    help="Also set the backup's options and users for the cluster, and delete the users that it lists as deleted.",
)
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
    config: bool = False,
    match: str | None = None,
    db: int | None = None,
) -> None:
    """Load the functions and keys of the backup or the snapshots (*.rdb) in FOLDER into the cluster of HOST:PORT.

    The folder is verified first, and every key is looked up afterwards. Exit code 3 means that all keys were restored,
    but not all were found then, for example because clients have deleted some.

    With --match or --db, only those keys are restored, and no function or search index. --dry-run lists the keys that
    would be created, replaced and kept.

    To resume after an interruption, run it again. Keys already restored are kept, or overwritten with --replace. Keys
    that clients have deleted since come back.

    With --at, remove the later writes from all AOFs below the folders of stopped nodes, and keep backups.
    """
    wishes = Wishes(KeyFilter(match, db), replace=replace, partial=partial, config=config)
    if at is None and len(places) != 2:
        raise click.UsageError("give HOST:PORT and FOLDER, or --at TIME and the folders of stopped nodes")
    has_address = not all(Path(place).exists() or ":" not in place for place in places)
    if at is not None and (has_address or replace or config or wishes.keys):
        raise click.UsageError(
            "--at works on the folders of stopped nodes, without HOST:PORT, --replace, --match, --db or --config"
        )
    as_folder = click.Path(path_type=Path, file_okay=False, exists=True)
    with errors_as_json(as_json, command="restore", result="failed"):
        if at is None:
            address, folder = convert_type(address_word)(places[0]), as_folder(places[1])
            load_backup(address, folder, wishes, access, yes=yes, dry_run=dry_run, as_json=as_json)
        else:
            folders = list(map(as_folder, places))
            restore_folders(folders, at, yes=yes, dry_run=dry_run, as_json=as_json, partial=partial)


def load_backup(
    address: Address, folder: Path, wishes: Wishes, access: Access, *, yes: bool, dry_run: bool, as_json: bool
) -> None:
    """Load the snapshots of a folder into a running cluster. Raises Failure."""
    seen, replace = run(lambda: survey_owners(address, access)), wishes.replace
    backup = _restorable(folder, partial=wishes.partial, as_json=as_json)
    chosen = ChosenKeys(folder, backup.intact, wishes.keys)
    if wishes.keys and not chosen.total:
        raise Unchanged(f"none of the backup's {backup.keys} key(s) {wishes.keys}")
    found = [] if wishes.keys else backup.intact.values()  # Whoever wants some keys back expects no other change.
    libraries = list(dict.fromkeys(code for contents in found for code in contents.libraries))
    definitions = requests_for([record for contents in found for record in contents.module_data], replace=replace)
    saved = _configuration_in(folder) if wishes.config else SavedConfiguration({}, {}, [])
    if saved:
        run(lambda: refuse_unfitting(address, saved, access))
        show(*(f"  {line}" for line in described(saved)), err=as_json)
    if chosen.highest >= int(saved.options.get("cluster-databases", 0)):
        run(lambda: refuse_too_many_databases(seen, chosen.highest, access))
    if dry_run:
        preview = Preview(lists_all=bool(wishes.keys), as_json=as_json)
        run(lambda: preview.look(seen, chosen, access, replace=replace))
        line = str(preview)
        line += f" {len(libraries)} function library(s) would be loaded too." if libraries else ""
        line += " The backup's search definitions would be restored too." if definitions else ""
        line += " Nothing was changed (--dry-run)."
        finish("restore", "planned", as_json, line, keys=chosen.total, **preview.fields)
        return
    functions = f" and {len(libraries)} function library(s)" if libraries else ""
    more = ", overwriting those that exist" * replace + ", and change these options and users" * wishes.config
    confirmed(f"Restore {chosen.total} key(s){functions}{more}?", yes=yes)
    if saved.options:
        run(lambda: set_options(address, saved, access))
    loaded = run(lambda: load_functions(seen, libraries, replace, access))
    run(lambda: define(seen, definitions, access))
    evicted = run(lambda: _evicted_keys(seen, access))
    with if_unfinished(_UNFINISHED):
        sent = run(lambda: send_keys(seen, chosen, access, replace=replace, quiet=as_json))
    try:
        count = run(lambda: count_keys(seen, chosen, access, quiet=as_json))
    except Failure as failure:
        verdict = run(functools.partial(_verdict, failure, seen, evicted, access))
        if isinstance(verdict, Unverified):  # It calls for no second run.
            run(lambda: set_users(address, saved, access))
        raise verdict from None
    run(lambda: set_users(address, saved, access))
    line = f"{sent.restored} key(s) restored" + (f", {sent.kept} kept as they were." if sent.kept else ".")
    if libraries:
        line += f" {loaded} of {len(libraries)} function library(s) loaded."
    line += f" {count.found} key(s) counted afterwards" + (
        f", and {count.expired} have expired." if count.expired else "."
    )
    line += f" The cluster has the backup's {saved}." if saved else ""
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


def _configuration_in(folder: Path) -> SavedConfiguration:
    """Raises Failure unless the backup has options or users."""
    try:
        saved = read_configuration(folder)
    except Failure as failure:
        raise Unchanged(failure.message, hint="the keys can be restored without --config") from None
    if not saved:
        raise Unchanged(f"{folder} has no options and users", hint="leave out --config")
    return saved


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


async def _evicted_keys(seen: Survey, access: Access) -> int:
    total = 0
    for node in primaries_of(seen):
        async with connect(node.address, access) as client:
            total += await evicted_keys(client)
    return total


async def _verdict(failure: Failure, seen: Survey, evicted: int, access: Access) -> Failure:
    """The result of a restore whose keys were all accepted, but not all found. Only eviction shows that any is lost."""
    if isinstance(failure, ChangedSnapshots):
        return failure
    with suppress(Failure):
        if await _evicted_keys(seen, access) > evicted:
            return Failure(f"{failure.message}. The cluster has evicted keys, because its maxmemory is too low")
    return Unverified(
        f"all keys were restored, but that could not be verified: {failure.message}. Clients may have deleted keys, or "
        "a failover may have lost some. A second restore would bring back what clients have deleted"
    )
