"""The CLUSTER subcommands that change slots, members, roles and epochs.

Each is passed to the cluster state machine as an order, and the machine supplies the reply.
"""

from collections.abc import Callable
from ipaddress import ip_address
from typing import Any

from ...cluster.voters.replacement import voters_without
from ...declaration.flags import Flags
from ...declaration.grammar import block, flag, integer, maybe, one_of, value
from ...declaration.spec import command
from ...errors import ReplyError, SyntaxFault, WrongSubcommand
from ...resp.numbers import integer_of, parse_int_or
from ...resp.replies import OK, Reply
from ...state.context import Context
from ...state.late_modules import orders
from .cluster import after_persisting, cluster_port, count_in_slot

_ADMIN = Flags.ADMIN | Flags.STALE | Flags.NO_ASYNC_LOADING
#: How often a command that came too early looks whether it can run, and how long it waits beyond two node timeouts.
_POLL_MS = 20
_PATIENCE_MS = 10_000


def _order(ctx: Context, order: Any) -> Reply:
    return after_persisting(ctx, cluster_port(ctx).order(order), done=True)


def _postpone(ctx: Context, attempt: Callable[[Context], Reply], reason: str) -> Reply:
    """Let the client wait for something that tools for Redis do not know of. It gets ``reason`` if that lasts."""
    deadline = ctx.now + 2 * ctx.config.cluster_node_timeout + _PATIENCE_MS
    late = ReplyError(f"ERR {reason}. Try again")
    pending: Reply = ctx.block((), deadline, attempt, late, again=ctx.now + _POLL_MS, done=True)
    return pending


def _repeat_unless(ctx: Context, *, is_early: bool) -> Reply:
    """Run a postponed command again, or else go on waiting."""
    blocked = ctx.session.blocked
    assert blocked is not None
    if is_early:
        blocked.again = ctx.now + _POLL_MS
    else:  # A change of the cluster may serve other clients, which must not happen inside a retry.
        ctx.observers.waiting.requeue(ctx.session, list(blocked.words))
    return None


def _text(word: bytes) -> str:
    return word.decode("latin-1")


def _empty(ctx: Context) -> bool:
    return all(database is None or not database.size for database in ctx.keys.databases)


# ---- slot assignment


@command(
    "CLUSTER ADDSLOTS",
    integer("slot", many=True),
    flags=_ADMIN,
    group="cluster",
    since="3.0.0",
    complexity="O(N) for N slots",
    raw=True,
)
def cluster_addslots(ctx: Context, words: list[bytes]) -> Reply:
    """Assigns hash slots to this node."""
    cluster_port(ctx)
    return _order(ctx, orders.AddSlots(orders.slot_words(tuple(words[2:]))))


@command(
    "CLUSTER ADDSLOTSRANGE",
    block("range", integer("start-slot"), integer("end-slot"), many=True),
    flags=_ADMIN,
    group="cluster",
    since="7.0.0",
    complexity="O(N) for N slots",
)
def cluster_addslotsrange(ctx: Context, *words: bytes) -> Reply:
    """Assigns ranges of hash slots to this node."""
    cluster_port(ctx)
    return _order(ctx, orders.AddSlots(orders.range_words(words, "addslotsrange")))


@command(
    "CLUSTER DELSLOTS",
    integer("slot", many=True),
    flags=_ADMIN,
    group="cluster",
    since="3.0.0",
    complexity="O(N) for N slots",
    raw=True,
)
def cluster_delslots(ctx: Context, words: list[bytes]) -> Reply:
    """Marks hash slots as unassigned on this node."""
    cluster_port(ctx)
    return _order(ctx, orders.DelSlots(orders.slot_words(tuple(words[2:]))))


@command(
    "CLUSTER DELSLOTSRANGE",
    block("range", integer("start-slot"), integer("end-slot"), many=True),
    flags=_ADMIN,
    group="cluster",
    since="7.0.0",
    complexity="O(N) for N slots",
)
def cluster_delslotsrange(ctx: Context, *words: bytes) -> Reply:
    """Marks ranges of hash slots as unassigned on this node."""
    cluster_port(ctx)
    return _order(ctx, orders.DelSlots(orders.range_words(words, "delslotsrange")))


@command("CLUSTER FLUSHSLOTS", flags=_ADMIN, group="cluster", since="3.0.0")
def cluster_flushslots(ctx: Context) -> Reply:
    """Marks all of this node's hash slots as unassigned."""
    cluster_port(ctx)
    return _order(ctx, orders.FlushSlots(_empty(ctx)))


@command(
    "CLUSTER SETSLOT",
    integer("slot"),
    one_of(
        "subcommand",
        value("importing", token="IMPORTING", shown="node-id"),
        value("migrating", token="MIGRATING", shown="node-id"),
        value("node", token="NODE", shown="node-id"),
        flag("STABLE"),
    ),
    flags=_ADMIN,
    group="cluster",
    since="3.0.0",
    raw=True,
)
def cluster_setslot(ctx: Context, words: list[bytes]) -> Reply:
    """Assigns a hash slot to a node, or sets or clears its migrating or importing state."""
    port = cluster_port(ctx)
    slot = orders.slot_number(words[2])
    action = words[3].upper()
    if action != b"STABLE" and any(job.slots >> slot & 1 and not job.over for job in port.migrations.slot_migrations()):
        raise ReplyError(f"ERR slot {slot} is being migrated; CLUSTER CANCELSLOTMIGRATIONS cancels it")
    if len(words) == 5 and action in (b"IMPORTING", b"MIGRATING", b"NODE"):
        node = _text(words[4])
        if action == b"IMPORTING":
            return _order(ctx, orders.SetSlotImporting(slot, node))
        if action == b"MIGRATING":
            _check_other_databases(ctx, slot)
            # No need to wait for the disk: MIGRATE and ASK do, and until then losing the state is harmless.
            return port.order(orders.SetSlotMigrating(slot, node))
        reply = port.order(orders.SetSlotNode(slot, node, count_in_slot(ctx, slot)))
        return after_persisting(ctx, reply, done=True, taken=port.machine.taking & 1 << slot)
    if len(words) == 4 and action == b"STABLE":
        return _order(ctx, orders.SetSlotStable(slot))
    raise ReplyError("ERR Invalid CLUSTER SETSLOT action or number of arguments. Try CLUSTER HELP")


def _check_other_databases(ctx: Context, slot: int) -> None:
    """redis-cli moves only the keys of database 0, and then gives the slot to a node that lacks the others. A client
    shows that it knows of them by selecting another database. Raises ReplyError."""
    view = cluster_port(ctx).machine.view
    begins = view.holder(slot) == view.myself and slot not in view.migrating
    if begins and ctx.db.index == 0 and count_in_slot(ctx, slot) > ctx.db.count_in_slot(slot):
        raise ReplyError(
            f"ERR slot {slot} has keys in other databases than 0, which redis-cli would leave behind. Run "
            "shardkv-admin fix and shardkv-admin reshard. A tool that moves them too must SELECT another database "
            "first, as valkey-cli does with -n 1"
        )


# ---- membership


@command(
    "CLUSTER MEET",
    value("ip"),
    integer("port"),
    maybe(integer("cluster_bus_port")),
    flags=_ADMIN,
    group="cluster",
    since="3.0.0",
    history={"4.0.0": "Added the optional `cluster_bus_port` argument."},
    raw=True,
)
def cluster_meet(ctx: Context, words: list[bytes]) -> Reply:
    """Connects this node to another one, so that both are in one cluster."""
    cluster_port(ctx)
    if len(words) > 5:
        raise WrongSubcommand("CLUSTER", words[1])
    host = _text(words[2])
    port = parse_int_or(words[3], f"ERR Invalid base port specified: {_text(words[3])}")
    if len(words) == 5:
        bus_port = parse_int_or(words[4], f"ERR Invalid bus port specified: {_text(words[4])}")
    else:
        bus_port = port + 10_000
    try:
        ip = str(ip_address(host))
    except ValueError:
        ip = ""
    if not ip or not 0 < port < 65536 or not 0 < bus_port < 65536:
        raise ReplyError(f"ERR Invalid node address specified: {host}:{_text(words[3])}")
    return _order(ctx, orders.MeetNode(ip, port, bus_port))


@command("CLUSTER FORGET", value("node-id"), flags=_ADMIN, group="cluster", since="3.0.0")
def cluster_forget(ctx: Context, node: bytes) -> Reply:
    """Removes a node from the node table and bans it for cluster-blacklist-ttl seconds."""
    view, identity = cluster_port(ctx).machine.view, _text(node)
    if identity in view.voter_list.chosen_ids and identity not in (view.myself, view.me.primary) and not ctx.inside:
        return _forget_voter(ctx, identity)
    return _order(ctx, orders.ForgetNode(identity))


def _forget_voter(ctx: Context, node: str) -> Reply:
    """Pass a node's vote on, and then forget it. Tools for Redis know nothing of voters, so the client waits."""
    port = cluster_port(ctx)
    begun = port.order(orders.SetVoters(voters_without(port.machine.view, node), False))
    if isinstance(begun, ReplyError):
        return ReplyError(
            f"ERR Can't forget a voter, because CLUSTER SETVOTERS fails: {begun.text.removeprefix('ERR ')}"
        )

    def attempt(ctx: Context) -> Reply:
        view = port.machine.view
        return OK if node not in view.nodes else _repeat_unless(ctx, is_early=node in view.voter_list.ids)

    return _postpone(ctx, attempt, "Can't forget a voter: the other voters have not agreed on its replacement")


@command("CLUSTER GIVEUP", value("node-id"), flags=_ADMIN, group="cluster", since="8.10.0")
def cluster_giveup(ctx: Context, node: bytes) -> Reply:
    """Makes all nodes ignore a lost node for good. If it returns, it stops serving. CLUSTER FORGET removes it."""
    return _order(ctx, orders.GiveUpNode(_text(node)))


@command("CLUSTER REPLICATE", value("node-id"), flags=_ADMIN, group="cluster", since="3.0.0")
def cluster_replicate(ctx: Context, node: bytes) -> Reply:
    """Makes this node a replica of a primary."""
    cluster_port(ctx)
    return _order(ctx, orders.Replicate(_text(node), _empty(ctx)))


@command("CLUSTER RESYNC", flags=_ADMIN, group="cluster", since="8.10.0")
def cluster_resync(ctx: Context) -> Reply:
    """Makes this replica replace its data with its primary's, by a full sync."""
    cluster_port(ctx)
    replication = ctx.replication
    # Without a primary its data may be the best that are left.
    is_refusing = replication.sync_refusal and not cluster_port(ctx).machine.has_rolled_back_primary
    if not (replication.linked or is_refusing):
        raise ReplyError("ERR This node is not a replica that is connected to its primary")
    ctx.world.log("notice", f"Full sync requested by {ctx.session.address}")
    replication.mark_diverged()
    if is_refusing and replication.address is not None:
        replication.replicate_from(*replication.address)  # The next attempt could be a minute away.
        replication.is_resync_ordered = True
    else:
        replication.downstream.transport.break_link()
    return OK


@command(
    "CLUSTER FAILOVER",
    maybe(one_of("options", flag("FORCE"), flag("TAKEOVER"))),
    flags=_ADMIN,
    group="cluster",
    since="3.0.0",
    raw=True,
)
def cluster_failover(ctx: Context, words: list[bytes]) -> Reply:
    """Starts a manual failover that promotes this replica."""
    cluster_port(ctx)
    if len(words) > 3:
        raise WrongSubcommand("CLUSTER", words[1])
    how = words[2].upper() if len(words) == 3 else b""
    if how not in (b"", b"FORCE", b"TAKEOVER"):
        raise SyntaxFault
    if not how and _awaits_aof(ctx):
        reason = "This replica is still writing its AOF after a full sync, so it cannot be elected yet"
        return _postpone(ctx, lambda ctx: _repeat_unless(ctx, is_early=_awaits_aof(ctx)), reason)
    return _order(ctx, orders.Failover(force=how == b"FORCE", takeover=how == b"TAKEOVER"))


def _awaits_aof(ctx: Context) -> bool:
    """Whether this replica has all writes, but may not join the in-sync set yet. A failover would pause in vain."""
    return ctx.config.durability == "quorum" and ctx.replication.linked and ctx.readiness.aof.awaiting_base


@command(
    "CLUSTER SETVOTERS",
    maybe(flag("FORCE")),
    value("node-id", many=True),
    flags=_ADMIN,
    group="cluster",
    since="8.10.0",
    raw=True,
)
def cluster_setvoters(ctx: Context, words: list[bytes]) -> Reply:
    """Begins to make these nodes the voters, whose majority decides on failovers."""
    cluster_port(ctx)
    force = words[2].upper() == b"FORCE"
    if force and len(words) == 3:
        raise SyntaxFault
    return _order(ctx, orders.SetVoters(tuple(map(_text, words[2 + force :])), force))


@command(
    "CLUSTER RESET",
    maybe(one_of("reset-type", flag("HARD"), flag("SOFT"))),
    flags=Flags.ADMIN | Flags.STALE | Flags.NOSCRIPT,
    group="cluster",
    since="3.0.0",
    complexity="O(N) for N known nodes",
    raw=True,
)
def cluster_reset(ctx: Context, words: list[bytes]) -> Reply:
    """Resets this node: it forgets all other nodes and its slots."""
    machine = cluster_port(ctx).machine
    if len(words) > 3:
        raise WrongSubcommand("CLUSTER", words[1])
    reset_type = words[2].upper() if len(words) == 3 else b"SOFT"
    if reset_type not in (b"HARD", b"SOFT"):
        raise SyntaxFault
    if machine.is_leaving_voters and not ctx.inside:
        reason = "This node has lost its slots, but the other voters have not agreed on its replacement"
        return _postpone(ctx, lambda ctx: _repeat_unless(ctx, is_early=machine.is_leaving_voters), reason)
    return _order(ctx, orders.ResetNode(reset_type == b"HARD", _empty(ctx)))


@command("CLUSTER SET-CONFIG-EPOCH", value("config-epoch"), flags=_ADMIN, group="cluster", since="3.0.0")
def cluster_set_config_epoch(ctx: Context, epoch: bytes) -> Reply:
    """Sets the configuration epoch of a new node."""
    cluster_port(ctx)
    number = integer_of(epoch)
    if number is None:
        raise ReplyError("ERR value is not an integer or out of range")
    return _order(ctx, orders.SetConfigEpoch(number))


@command("CLUSTER BUMPEPOCH", flags=_ADMIN, group="cluster", since="3.0.0", tips=("nondeterministic_output",))
def cluster_bumpepoch(ctx: Context) -> Reply:
    """Advances this node's configuration epoch beyond all others."""
    return _order(ctx, orders.BumpEpoch())


@command("CLUSTER SAVECONFIG", flags=_ADMIN, group="cluster", since="3.0.0")
def cluster_saveconfig(ctx: Context) -> Reply:
    """Saves the cluster configuration to nodes.conf."""
    return _order(ctx, orders.SaveConfig())
