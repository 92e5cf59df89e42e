"""``shardkv-admin import``: moves another server's keys into the cluster, or starts a live import (``live/``)."""

import re
from collections import defaultdict
from collections.abc import AsyncGenerator, Callable, Iterable, Mapping
from contextlib import AsyncExitStack, aclosing
from dataclasses import dataclass
from functools import wraps
from pathlib import Path
from typing import Any, Final

import click

from shardkv.errors import ReplyError
from shardkv.keyspace.blessings import bless_request
from shardkv.keyspace.slots import key_slot
from shardkv.persist.rdb.faults import PATH_HASH
from shardkv.persist.rdb.opcodes import VALKEY_PATH_HASH

from ..access import Access, tls_context
from ..address import USUAL_PORT, Address, Place, address_word, name_place, place_word
from ..client import Client, Refused, connect
from ..cluster.change_options import changing_options, primaries_of
from ..cluster.key_count import KeyCount, KeysMissing, evicted_keys, time_of
from ..cluster.migration.by_key import MIGRATE_TIMEOUT_MS
from ..confirmation import confirmed
from ..exits import Failure, Unchanged, Unverified, run
from ..live.changes import shown
from ..live.command import ImportOptions, import_live
from ..live.marks import same
from ..live.servers import page_in, spare_idle_times
from ..module_data import requests_of_server
from ..numbers import FloatRange
from ..render import Progress, errors_as_json, finish, show
from ..server_texts import Error, says
from ..shell_commands import redis_cli_options
from ..survey.owners import survey_owners
from ..survey.reports import NodeReport, Survey, slots_of
from ..survey.view import keys_in, parse_info
from .restore import define

SCAN_COUNT = 500
FILE: Final = click.Path(exists=True, dir_okay=False)
_SOURCE_LOGIN: Final = "give the password with --from-password or SHARDKV_FROM_PASSWORD, and its user with --from-user"
_SOURCE_OPTIONS: Final = (_SOURCE_LOGIN, "--from-", "rediss://")


@dataclass(frozen=True, slots=True)
class Typed:
    """A place, and whether it was given as a URL."""

    place: Place
    is_url: bool


def typed_word(word: str) -> Typed:
    """The argument of ``import``. The options decide whether it is the source or the target."""
    return Typed(place_word(word), "://" in word)


def resolve_roles[R](command: Callable[..., R]) -> Callable[..., R]:
    """With --from the argument is the cluster, and its URL's password and TLS settings apply to it. A URL alone is the
    source of a live import."""

    @wraps(command)
    def with_roles(*, address: Typed, source: Place | None, **options: Any) -> R:
        if source is not None:
            name_place(address.place)
        elif not address.is_url:
            context = click.get_current_context()
            option = next(parameter for parameter in context.command.params if parameter.name == "source")
            raise click.MissingParameter(ctx=context, param=option)
        return command(address=address.place, source=source, **options)

    return with_roles


@click.command("import")
@resolve_roles
@click.argument("address", type=typed_word, metavar="URL|HOST:PORT")
@click.option(
    "--from", "source", type=place_word, metavar="HOST:PORT", help="The server whose keys are moved, one by one."
)
@click.option(
    "--from-password",
    envvar="SHARDKV_FROM_PASSWORD",
    show_envvar=True,
    metavar="TEXT",
    help="Password of the source. Use the environment variable to keep it out of the process list.",
)
@click.option("--from-user", metavar="NAME", help="User that this password belongs to.")
@click.option("--from-cacert", type=FILE, metavar="FILE", help="Trusted CA certificates for the source.")
@click.option("--from-cert", type=FILE, metavar="FILE", help="Client certificate for the source.")
@click.option("--from-key", type=FILE, metavar="FILE", help="Its key.")
@click.option(
    "--copy",
    is_flag=True,
    help="With --from: keep the keys on the source too. They always stay if the cluster may evict keys.",
)
@click.option(
    "--replace",
    is_flag=True,
    help="Overwrite what somebody else has written on the target under the source's names. With a URL, that includes "
    "deleting an imported key that was changed there and that the source has deleted. Other keys always stay.",
)
@click.option(
    "--to",
    type=address_word,
    metavar="HOST:PORT",
    help="With a URL: the server, or a node of the cluster, that gets the data; 127.0.0.1:6379 unless given.",
)
@click.option(
    "--wait", is_flag=True, help="With a URL: exit once the target has caught up, instead of following further writes."
)
@click.option(
    "--hold",
    type=FloatRange(min=1, max=3600),
    metavar="SECONDS",
    help="With a URL: once caught up, pause writes on the source, copy the last ones within this time, and exit. The "
    "source then stays closed for writes.",
)
@click.option(
    "--rehearse", is_flag=True, help="With a URL: free the source again after the cutover, so that a later run resumes."
)
@click.option(
    "--position",
    type=click.Path(dir_okay=False, path_type=Path),
    metavar="FILE",
    help="With a URL: the file that records the import's progress; in ~/.local/state/shardkv by default.",
)
@changing_options
def import_keys(
    address: Place,
    source: Place | None,
    from_password: str | None,
    from_user: str | None,
    from_cacert: str | None,
    from_cert: str | None,
    from_key: str | None,
    copy: bool,
    replace: bool,
    to: Address | None,
    wait: bool,
    hold: float | None,
    rehearse: bool,
    position: Path | None,
    yes: bool,
    dry_run: bool,
    access: Access,
    as_json: bool,
) -> None:
    """Import the data of a server into another server or a cluster.

    \b
    import redis://OLD --to NEW        live: copies a whole server or cluster,
                                       follows its writes, and reports when to switch
    import NEW --from OLD              moves the keys of a standalone server

    A live import that follows its source does the cutover on SIGUSR1, as with --hold 60.

    To resume after an interruption, run it again.
    """
    outside = source or address
    credentials = (from_password, from_user) if from_password else (outside.password, outside.user)
    files = (from_cacert, from_cert, from_key)
    secure = tls_context(*files) if outside.tls or any(files) else None
    if source is None:
        if copy:
            raise click.UsageError("--copy is for --from: a live import leaves all keys where they are")
        if rehearse and wait and hold is None:
            raise click.UsageError("--wait exits before any cutover: give --rehearse with --hold SECONDS")
        with errors_as_json(as_json, command="import", result="failed"):
            redis_cli = redis_cli_options(credentials[1], *files, tls=secure is not None)
            import_options = ImportOptions(replace, wait, hold, position, yes, dry_run, as_json, rehearse, redis_cli)
            old = Access(*credentials, access.timeout, secure, *_SOURCE_OPTIONS)
            import_live(address.address, old, to or Address("127.0.0.1", USUAL_PORT), access, import_options)
        return
    if to is not None or wait or hold is not None or rehearse or position is not None:
        raise click.UsageError(
            "--to, --wait, --hold, --rehearse and --position are for a live import (import redis://HOST --to NEW)"
        )
    limit = access.timeout + MIGRATE_TIMEOUT_MS / 1000
    tls = secure if any(files) else access.tls or secure
    there = Access(*credentials, limit, tls, *_SOURCE_OPTIONS)
    migrate_all(address.address, source.address, there, access, copy, replace, yes, dry_run, as_json)


def migrate_all(
    address: Address,
    server: Address,
    outside: Access,
    access: Access,
    copy: bool,
    replace: bool,
    yes: bool,
    dry_run: bool,
    as_json: bool,
) -> None:
    """Migrate a standalone server's keys into a cluster. Raises Failure."""
    with errors_as_json(as_json, command="import", result="failed"):
        seen = run(lambda: survey_owners(address, access))
        heads = primaries_of(seen)
        owners = {slot: node for node in heads for slot in slots_of(node)}

        async def examine() -> int:
            async with connect(server, outside) as client:
                info = parse_info(await client.text("INFO"))
                if info.get("cluster_enabled") == "1":
                    raise Unchanged(f"{server} is itself part of a cluster")
                if any(name.startswith("db") and name[2:].isdigit() and name != "db0" for name in info):
                    raise Unchanged(f"{server} has keys in databases other than 0")
                if _may_have_path_hashes(info):
                    await _refuse_path_hashes(client)
                return keys_in(info)

        total = run(examine)
        if not copy and (evicting := run(lambda: _first_that_evicts(heads, access))):
            copy = True
            show(f"Warning: {server} keeps its keys, because {evicting} evicts keys at its maxmemory.", err=True)
        if dry_run:
            finish("import", "planned", as_json, f"Would import {total} key(s) from {server}.", keys=total)
            return
        overwriting = ", overwriting those that exist" if replace else ""
        confirmed(f"{'Copy' if copy else 'Move'} {total} key(s) of {server} into the cluster{overwriting}?", yes=yes)
        run(lambda: copy_definitions(server, outside, seen, access, replace))
        brought = run(lambda: bring(server, outside, owners, access, total, copy, replace, quiet=as_json))
    finish("import", "done", as_json, f"{brought} key(s) imported.", keys=brought)


async def _may_evict(node: Client) -> bool:
    """Whether a node drops keys when it is full. Raises Failure."""
    memory = parse_info(await node.text("INFO", "memory"))
    return memory.get("maxmemory", "0") != "0" and memory.get("maxmemory_policy") != "noeviction"


async def _first_that_evicts(nodes: Iterable[NodeReport], access: Access) -> Address | None:
    for node in nodes:
        async with connect(node.address, access) as client:
            if await _may_evict(client):
                return node.address
    return None


async def _scan(source: Client) -> AsyncGenerator[list[bytes]]:
    """The pages of one whole SCAN."""
    cursor = None
    while cursor != b"0":
        cursor, keys = page_in([await source.ask("SCAN", cursor or 0, "COUNT", SCAN_COUNT)], source.address)
        yield keys


def _may_have_path_hashes(info: dict[str, str]) -> bool:
    return tuple(map(int, re.findall("[0-9]+", info.get("valkey_version", "")))) >= (9, 2)


async def _refuse_path_hashes(source: Client) -> None:
    """Look at the payload of one key of each unusual type, before any key is moved. Raises Failure."""
    known = {b"none", b"string", b"list", b"set", b"zset", b"hash", b"stream"}
    async with aclosing(_scan(source)) as pages:
        async for keys in pages:
            for key, kind in zip(keys, await source.many([("TYPE", key) for key in keys]), strict=True):
                if not isinstance(kind, bytes):
                    raise Unchanged(f"{source.address} answered TYPE with: {kind}")
                if kind not in known and isinstance(payload := await source.ask("DUMP", key), bytes):
                    if payload[0] == VALKEY_PATH_HASH:
                        raise Unchanged(f"the key {shown((0, key))} is {PATH_HASH}")
                    known.add(kind)


async def copy_definitions(source: Address, outside: Access, seen: Survey, access: Access, replace: bool) -> None:
    """Create the source's search indexes on all primaries. A failure is only a warning: the source keeps them."""
    try:
        async with connect(source, outside) as client:
            requests = await requests_of_server(client, replace=replace)
        await define(seen, requests, access)
    except Failure as failure:
        show(f"Warning: search indexes were not copied: {failure.message}", err=True)


async def bring(
    source: Address,
    outside: Access,
    owners: Mapping[int, NodeReport],
    access: Access,
    total: int,
    copy: bool,
    replace: bool,
    *,
    quiet: bool,
) -> int:
    """Scan the source's keys, migrate them, and look them up on their owners. Raises Failure."""
    options = [*(["COPY"] if copy else []), *(["REPLACE"] if replace else [])]
    if access.password is not None:
        options += ["AUTH2", access.user, access.password] if access.user else ["AUTH", access.password]
    brought, missing = 0, None
    async with AsyncExitStack() as stack:
        client = await stack.enter_async_context(connect(source, outside))
        await spare_idle_times(client)
        progress = stack.enter_context(Progress(quiet=quiet))
        places = {node.address for node in owners.values()}
        targets = {place: await stack.enter_async_context(connect(place, access)) for place in places}
        evicted = {target: await evicted_keys(target) for target in targets.values()}
        async for keys in await stack.enter_async_context(aclosing(_scan(client))):
            groups: dict[Address, list[bytes]] = defaultdict(list)
            for key in keys:
                groups[owners[key_slot(key)].address].append(key)
            for place, group in groups.items():
                if not copy and await _may_evict(targets[place]):
                    raise Failure(f"{place} may evict keys now, so no more are moved: run the command again")
                try:
                    await _migrate(client, targets[place], group, options)
                except KeysMissing as error:  # The check for eviction follows.
                    missing = missing or error
                brought += len(group)
            for target, before in evicted.items():
                if await evicted_keys(target) > before:
                    raise Failure(f"{target.address} has evicted keys during the import: raise its maxmemory")
            if missing is not None and not copy:
                raise Unverified(f"{missing.message}, so no more keys are moved: stop the cluster's clients")
            progress.update("Keys imported", min(brought, total), max(total, brought))
        if not copy and (left := keys_in(parse_info(await client.text("INFO", "keyspace")))):
            raise Failure(f"{source} still has {left} key(s): stop its clients, and run the command again")
    if missing is not None:
        raise Unverified(
            f"all keys were imported, but that could not be verified: {missing.message}. Clients may have deleted "
            "keys, or a failover may have lost some"
        )
    return brought


async def _migrate(source: Client, target: Client, keys: list[bytes], options: list[str]) -> None:
    """Migrate keys. Raises Failure if the target then lacks one that has not expired."""
    now = await time_of(target)
    ttls = await source.many([("PTTL", key) for key in keys])
    blessed = await _blessed_among(source, keys)
    place = target.address
    request: list[str | int] = ["MIGRATE", place.host, place.port, "", 0, MIGRATE_TIMEOUT_MS, *options]
    try:
        await source.ask(*request, "KEYS", *keys)
    except Refused as refusal:
        if not (says(refusal.reply, Error.TARGET_HAS_KEY) and await _has_arrived(source, target, keys)):
            raise
        if "COPY" not in options:
            await source.ask(*request, "REPLACE", "KEYS", *keys)
    for reply in await target.many(list(map(bless_request, blessed))) if blessed else ():  # MIGRATE leaves that out.
        if isinstance(reply, ReplyError) and not says(reply, Error.NO_KEY):
            raise Failure(f"{place} has taken blessed keys, but answered BLESS with: {reply.text}")
    count = KeyCount()
    for key, ttl in zip(keys, ttls, strict=True):
        await count.expect(target, 0, key, now + ttl if isinstance(ttl, int) and ttl != -1 else None)
    await count.finish()


async def _has_arrived(source: Client, target: Client, keys: list[bytes]) -> bool:
    """Whether the target has the values of all these keys that the source still has, as after an earlier run. They are
    read one by one, because they may be large. Raises Failure."""
    for key in keys:
        if not isinstance(payload := await source.ask("DUMP", key), bytes):
            continue
        if not (isinstance(there := await target.ask("DUMP", key), bytes) and same(payload, there)):
            return False
    return True


async def _blessed_among(source: Client, keys: list[bytes]) -> list[bytes]:
    if parse_info(await source.text("INFO", "stats")).get("blessed_keys", "0") == "0":
        return []
    replies = await source.many([("BLESS", "GET", key) for key in keys])
    if error := next((reply for reply in replies if isinstance(reply, ReplyError) and reply.code != "ERR"), None):
        raise Failure(f"{source.address} answered BLESS with: {error.text}")
    return [key for key, flags in zip(keys, replies, strict=True) if isinstance(flags, list) and flags]
