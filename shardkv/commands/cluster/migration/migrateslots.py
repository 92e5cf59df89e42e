"""Atomic slot migration as in Valkey 9: CLUSTER MIGRATESLOTS, and the commands that the source sends to the target.

This module parses the commands; ``shardkv_node.cluster.migration.jobs`` does the work. SYNCSLOTS is internal:

- ``BEGIN name source slots...`` empties the slots and starts accepting their keys.
- ``LOAD db batch ...`` transfers the existing keys, many in each payload.
- ``RESTORE db key ttl payload ...`` and ``DEL db key ...`` transfer single keys.
- ``APPLY db writes`` passes on writes to transferred keys, packed with msgpack.
- ``FUNCTIONS definitions`` brings the source's function libraries.
- ``ACCEPT`` returns the number for an offer of the slots, if this node takes writes.
- ``TAKE number epoch`` makes this node the owner.
- ``SERVING`` returns 1 if this node answers its clients.
- ``EXPORT name target slots`` is sent to the source to start a migration (CLUSTER MIGRATION IMPORT).
"""

from typing import Final

from ....cluster.migration.tasks import NO_ROOM, is_serving
from ....cluster.shared.definitions import Definitions
from ....cluster.topology.nodes import ranges_of
from ....declaration.flags import Flags
from ....declaration.grammar import block, flag, integer, maybe, value
from ....declaration.spec import command
from ....errors import ReplyError, SyntaxFault
from ....keyspace.slots import key_slot
from ....resp.numbers import integer_of, parse_int
from ....resp.replies import OK, Reply
from ....state.context import Context
from ....state.late_modules import orders
from ....state.ports import SlotJobPort
from ....state.readiness import NO_REPLICAS
from ....state.sharding.definitions import adopt, definitions_of
from ....values.corruption import Malformed
from ..cluster import after_persisting, cluster_port
from .imported_keys import store_batches
from .imported_writes import apply_writes
from .usage import store_usage

_ADMIN: Final = Flags.ADMIN | Flags.STALE | Flags.NO_ASYNC_LOADING


@command(
    "CLUSTER MIGRATESLOTS",
    block(
        "migration-group",
        flag("SLOTSRANGE", "slotsrange-token"),
        block("range", integer("start-slot"), integer("end-slot"), many=True),
        flag("NODE", "node-token"),
        value("node-id"),
        many=True,
    ),
    flags=_ADMIN,
    group="cluster",
    since="9.0.0",
    complexity="O(N) for N slots",
    arity=-4,  # as in Valkey, the parser reports missing arguments
    raw=True,
)
def cluster_migrateslots(ctx: Context, words: list[bytes]) -> Reply:
    """Migrates slots atomically from this node to others, and keeps serving them meanwhile."""
    port = cluster_port(ctx)
    groups: list[tuple[int, str]] = []
    claimed = at = 0
    rest = words[2:]
    while at < len(rest):
        slots, node, at = _group(rest, at)
        if claimed & slots:
            raise ReplyError("ERR Slot ranges in migrations overlap")
        claimed |= slots
        groups.append((slots, node))
    port.migrations.migrate_slots(groups)
    return OK


def _group(words: list[bytes], at: int) -> tuple[int, str, int]:
    """``SLOTSRANGE start end ... NODE id`` from ``at``: the slots, the node, and what comes next. Raises ReplyError."""
    if words[at].upper() != b"SLOTSRANGE":
        raise SyntaxFault
    at += 1
    slots = 0
    seen: list[tuple[int, int]] = []
    while at < len(words) and words[at].upper() not in (b"NODE", b"SLOTSRANGE"):
        if seen and not _is_number(words[at]):
            raise SyntaxFault
        start = orders.slot_number(words[at])
        if at + 1 >= len(words):
            raise ReplyError("ERR No end slot for final slot range")
        end = orders.slot_number(words[at + 1])
        if start > end:
            raise ReplyError(f"ERR Start slot number {start} is greater than end slot number {end}.")
        for first, last in seen:
            if start <= last and first <= end:
                raise ReplyError(f"ERR Slot range {start}-{end} overlaps with previous range {first}-{last}.")
        seen.append((start, end))
        slots |= (1 << end + 1) - (1 << start)
        at += 2
    if not seen or at + 1 >= len(words) or words[at].upper() != b"NODE":
        raise SyntaxFault
    return slots, words[at + 1].decode("latin-1"), at + 2


def _is_number(word: bytes) -> bool:
    return integer_of(word) is not None


@command(
    "CLUSTER GETSLOTMIGRATIONS",
    flags=_ADMIN,
    group="cluster",
    since="9.0.0",
    complexity="O(N) for N recorded migrations",
)
def cluster_getslotmigrations(ctx: Context) -> Reply:
    """Lists running and recently finished slot migrations."""
    return [
        {
            b"name": job.name.encode(),
            b"operation": job.operation.encode(),
            b"slot_ranges": ",".join(f"{first}-{last}" for first, last in ranges_of(job.slots)).encode(),
            b"target_node": job.target.encode(),
            b"source_node": job.source.encode(),
            b"create_time": job.created,
            b"last_update_time": job.updated,
            b"last_ack_time": job.acknowledged,
            b"state": job.state.encode(),
            b"message": job.message.encode(),
            b"cow_size": 0,
            b"remaining_repl_size": job.remaining,
        }
        for job in cluster_port(ctx).migrations.slot_migrations()
    ]


@command(
    "CLUSTER CANCELSLOTMIGRATIONS",
    flags=_ADMIN,
    group="cluster",
    since="9.0.0",
    complexity="O(N) for N running migrations",
)
def cluster_cancelslotmigrations(ctx: Context) -> Reply:
    """Cancels all running slot migrations. The slots stay on the source."""
    if not cluster_port(ctx).migrations.cancel_slot_migrations():
        raise ReplyError("ERR No migrations ongoing")
    return OK


@command(
    "CLUSTER SYNCSLOTS",
    value("subcommand"),
    maybe(value("argument", many=True)),
    flags=_ADMIN | Flags.NOSCRIPT | Flags.NO_MULTI | Flags.MAY_REPLICATE,
    group="cluster",
    since="9.0.0",
    complexity="O(N) for N keys",
    raw=True,
)
def cluster_syncslots(ctx: Context, words: list[bytes]) -> Reply:
    """An internal command that nodes use for atomic slot migration."""
    if ctx.session.is_primary:  # Redis and Valkey note the state of a migration in their stream. It changes no key.
        return OK
    port = cluster_port(ctx)
    word, rest = words[2].upper(), words[3:]
    if word == b"BEGIN" and len(rest) == 3:
        port.migrations.begin_import(
            ctx.session, rest[0].decode("latin-1"), rest[1].decode("latin-1"), _bitmap(rest[2])
        )
        ctx.session.unlimited = True  # each key is one argument
        return after_persisting(ctx, OK)
    if word == b"EXPORT" and len(rest) == 3:
        port.migrations.migrate_slots([(_bitmap(rest[2]), rest[1].decode("latin-1"))], rest[0].decode("latin-1"))
        return OK
    if word == b"SERVING" and not rest:
        return int(is_serving(port.machine))
    job = port.migrations.import_of(ctx.session)
    if word == b"FUNCTIONS" and len(rest) == 1:
        _adopt_libraries(ctx, rest[0])
        return OK
    if word == b"ACCEPT" and not rest:
        _require_writable(ctx, job)
        return port.order(orders.AcceptSlots(job.slots, job.source))
    if word == b"TAKE" and len(rest) == 2:
        number, epoch = map(parse_int, rest)
        if epoch >> 61:
            raise ReplyError("ERR invalid epoch")
        _require_writable(ctx, job)
        port.migrations.take_slots(ctx.session, number, epoch)
        return after_persisting(ctx, OK, taken=job.slots)
    size, adds_data = sum(map(len, rest)), word not in (b"DEL", b"USAGE") and len(rest) > 1
    job.largest_request = max(job.largest_request, size)
    if adds_data:
        _require_room(ctx, job, size)
    job.is_watched |= word == b"APPLY"  # The source sends one at its start, and is never silent for long.
    receive(ctx, job.slots, word, rest)
    if adds_data:
        _require_room(ctx, job, 0)
    return OK


def _adopt_libraries(ctx: Context, packed: bytes) -> None:
    """Take over the libraries of which the source has a later revision, and those that this node has never had."""
    try:
        entries = Definitions.unpack(packed).entries
    except Malformed as malformed:
        raise ReplyError(f"ERR {malformed}") from None
    own = definitions_of(ctx).entries
    adopt(ctx, {name: each for name, each in entries.items() if name not in own or each.revision > own[name].revision})


def _require_writable(ctx: Context, job: SlotJobPort) -> None:
    """Raise ReplyError if the engine refuses writes. The cluster machine checks the reasons that it knows."""
    _require_room(ctx, job, 0)
    if refusal := ctx.readiness.disk_fault or (ctx.readiness.lacks_replicas and NO_REPLICAS):
        raise ReplyError(f"TRYAGAIN this node takes no writes: {refusal}")


def _require_room(ctx: Context, job: SlotJobPort, size: int) -> None:
    """Give up the import unless so many more bytes fit. Raises ReplyError."""
    ctx.keys.databases.settle()
    if not ctx.keys.memory.has_room(size):
        job.fail(NO_ROOM)
        raise ReplyError(f"OOM {NO_ROOM}")


def receive(ctx: Context, slots: int, word: bytes, rest: list[bytes]) -> None:
    """Store what the source has sent with a subcommand. Raises ReplyError."""
    horizon, selected = ctx.time.horizon, ctx.db
    ctx.time.set_horizon(1)  # the source decides which keys have expired
    try:
        _store(ctx, slots, word, rest)
    finally:
        ctx.db = ctx.session.db = selected
        ctx.time.set_horizon(horizon)
    ctx.replication.propagation.flush(together=False)  # no client sees these keys yet, so they need no transaction


def _store(ctx: Context, slots: int, word: bytes, rest: list[bytes]) -> None:
    if word == b"APPLY" and rest:
        ctx.db = ctx.session.db = ctx.database(parse_int(rest[0]))
        for packed in rest[1:]:
            apply_writes(ctx, packed, slots)
    elif word == b"LOAD" and rest:
        ctx.db = ctx.database(parse_int(rest[0]))
        store_batches(ctx, rest[1:], slots)
    elif word == b"USAGE" and len(rest) % 2 == 1:
        for at in range(1, len(rest), 2):
            store_usage(ctx.database(parse_int(rest[0])), rest[at], rest[at + 1], slots)
    elif word == b"RESTORE" and len(rest) % 4 == 0:
        for at in range(0, len(rest), 4):
            number, name, ttl, payload = rest[at : at + 4]
            if not slots >> key_slot(name) & 1:
                raise ReplyError("ERR the key's slot is not being imported")
            if name in ctx.database(parse_int(number)).blessed:  # The payload says whether it still is.
                _inside(ctx, number, [b"DEL", name])
            _inside(ctx, number, [b"RESTORE", name, ttl, payload, b"REPLACE", b"ABSTTL"])
    elif word == b"DEL" and len(rest) % 2 == 0:
        for at in range(0, len(rest), 2):
            if slots >> key_slot(rest[at + 1]) & 1:
                _inside(ctx, rest[at], [b"DEL", rest[at + 1]])
    else:
        raise SyntaxFault


def _bitmap(word: bytes) -> int:
    slots = 0
    for part in word.split(b","):
        first, _, last = part.partition(b"-")
        slots |= (1 << orders.slot_number(last or first) + 1) - (1 << orders.slot_number(first))
    return slots


def _inside(ctx: Context, database: bytes, words: list[bytes]) -> None:
    """Run a request in a database. Raises its ReplyError."""
    kept = ctx.db
    ctx.db = ctx.database(parse_int(database))
    reply = ctx.commands.run_inside(words)
    ctx.db = kept
    if isinstance(reply, ReplyError):
        raise reply
