"""CLUSTER MIGRATION and TRIMSLOTS: Redis's commands for the atomic slot migrations of ``migrateslots.py``."""

from ....cluster.migration.tasks import MigrationTask, source_of
from ....cluster.topology.nodes import ranges_of, slots_of
from ....declaration.flags import Flags
from ....declaration.grammar import block, flag, integer, maybe, one_of, value
from ....declaration.spec import command
from ....errors import ReplyError
from ....resp.numbers import parse_int
from ....resp.replies import OK, Reply
from ....state.context import Context
from ....state.late_modules import orders
from ...keys.keys import Elsewhere
from ..cluster import cluster_port


@command(
    "CLUSTER MIGRATION",
    one_of(
        "subcommand",
        block("import", integer("start-slot"), integer("end-slot"), token="IMPORT", many=True),
        one_of("cancel", value("task-id", token="ID"), flag("ALL"), token="CANCEL"),
        one_of("status", maybe(value("task-id", token="ID")), maybe(flag("ALL")), token="STATUS"),
    ),
    flags=Flags.ADMIN | Flags.STALE | Flags.NO_ASYNC_LOADING,
    group="cluster",
    since="8.4.0",
    complexity="O(N) for N slots",
    arity=-4,  # STATUS needs one of its two options
    raw=True,
)
def cluster_migration(ctx: Context, words: list[bytes]) -> Reply:
    """Starts an atomic import of slots into this node and returns its task ID, or cancels or lists migrations. An
    import is retried until it succeeds or is cancelled on this node."""
    port = cluster_port(ctx)
    verb = words[2].upper()
    if verb == b"IMPORT":
        slots = _read_ranges(ctx, words[3:])
        return port.migrations.import_slots(slots, source_of(port.view, slots)).encode()
    which = words[3].upper()
    if verb not in (b"STATUS", b"CANCEL") or which not in (b"ID", b"ALL"):
        raise ReplyError("ERR unknown argument")
    if len(words) != (5 if which == b"ID" else 4):
        raise ctx.command.arity_error()
    tasks = [task for task in port.migrations.migration_tasks() if which == b"ALL" or task.id.encode() == words[4]]
    if verb == b"CANCEL":
        return sum(port.migrations.cancel_migration_task(task.id) for task in tasks if task.end_time < 0)
    return [_status(task) for task in tasks]


def _read_ranges(ctx: Context, words: list[bytes]) -> int:
    if len(words) % 2:
        raise ctx.command.arity_error()
    numbers = [orders.slot_number(word) for word in words]
    slots = 0
    for start, end in zip(numbers[::2], numbers[1::2], strict=True):
        if start > end:
            raise ReplyError(f"ERR start slot number {start} is greater than end slot number {end}")
        more = (1 << end + 1) - (1 << start)
        if slots & more:
            raise ReplyError(f"ERR Slot {min(slots_of(slots & more))} specified multiple times")
        slots |= more
    return slots


def _status(task: MigrationTask) -> Reply:
    return {
        b"id": task.id.encode(),
        b"slots": b" ".join(b"%d-%d" % ends for ends in ranges_of(task.slots)),
        b"source": task.source.encode(),
        b"dest": task.dest.encode(),
        b"operation": task.operation.encode(),
        b"state": task.state.encode(),
        b"last_error": task.last_error.encode(),
        b"retries": task.retries,
        b"create_time": task.create_time,
        b"start_time": task.create_time,  # tasks do not queue
        b"end_time": task.end_time,
        b"write_pause_ms": task.write_pause_ms,
    }


@command(
    "TRIMSLOTS",
    block(
        "ranges",
        integer("numranges"),
        block("slots", integer("startslot"), integer("endslot"), many=True),
        token="RANGES",
    ),
    flags=Flags.WRITE | Flags.ROAMING,
    group="server",
    since="8.4.0",
    complexity="O(N) for N keys in the slots",
    acl=("keyspace", "dangerous"),
    raw=True,
)
def trimslots(ctx: Context, words: list[bytes]) -> Reply:
    """Deletes the keys of slots that this node does not serve. Redis writes it to its AOF after a migration."""
    port = None if ctx.applying_stream else cluster_port(ctx)
    if words[1].upper() != b"RANGES":
        raise ReplyError("ERR missing ranges argument")
    if 2 * parse_int(words[2]) != len(words) - 3:
        raise ReplyError("ERR invalid number of ranges")
    slots = _read_ranges(ctx, words[3:])
    if port is not None:
        if served := slots & port.view.my_shard_primary.slots:
            raise ReplyError(f"ERR the slot {min(slots_of(served))} is served by this node")
        arriving = [task.slots for task in port.migrations.migration_tasks() if task.end_time < 0]
        if any(slots & some for some in (*arriving, *(1 << slot for slot in port.view.importing))):
            raise ReplyError("ERR one of these slots is being imported")
    for database in filter(None, ctx.keys.databases):
        with Elsewhere(ctx, database):
            for name in [name for slot in slots_of(slots) for name in database.values[slot]]:
                if ctx.delete(name):
                    ctx.replicate(b"DEL", name)
    return OK
