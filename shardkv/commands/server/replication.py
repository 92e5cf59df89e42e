"""Replication commands: roles, synchronization, WAIT and FAILOVER."""

from collections.abc import Callable
from typing import Any, Final

from ...cluster.migration import slot_state
from ...cluster.shared.definitions import Definitions
from ...declaration.flags import Doc, Flags
from ...declaration.grammar import block, flag, integer, maybe, one_of, value
from ...declaration.reach import Reach
from ...declaration.spec import command
from ...errors import ReplyError, SyntaxFault
from ...replication import comparison
from ...replication.primary import NO_AOF, Phase, Replica
from ...replication.replica import FOLLOWS, READS, READS_8_12, TAIL_ONLY
from ...resp.numbers import INT64_MAX, parse_int, parse_int_or
from ...resp.replies import NO_REPLY, OK, Reply, Simple
from ...state.context import Context
from ...state.replication.acknowledgements import NO_LOCAL_AOF
from ...state.replication.synced_writes import FSYNC_FIELD
from ...state.sharding import ledger, revisions
from ...utf8 import to_bytes, to_text
from ...values.corruption import Malformed
from .comparison import answer_as_replica
from .debug import debug
from .peer_addresses import primary_address, replica_address

_FOLLOW: Final = Flags.ADMIN | Flags.NO_ASYNC_LOADING | Flags.NOSCRIPT | Flags.STALE
_SYNC: Final = Flags.ADMIN | Flags.NO_ASYNC_LOADING | Flags.NO_MULTI | Flags.NOSCRIPT
_PORT_MAX: Final = 65535
_ADDRESS_MAX: Final = 512


# ---- roles


def _follow(ctx: Context, host: bytes, port: bytes) -> Simple:
    if ctx.sharding.cluster is not None:
        raise ReplyError("ERR REPLICAOF not allowed in cluster mode.")
    replication = ctx.replication
    if replication.failover.active:
        raise ReplyError("ERR REPLICAOF not allowed while failing over.")
    if host.lower() == b"no" and port.lower() == b"one":
        if replication.is_replica:
            replication.promote()
            ctx.world.log("notice", f"MASTER MODE enabled (user request from '{ctx.session.address}')")
        return OK
    if ctx.session.is_replica:
        raise ReplyError("ERR Command is not valid when client is a replica.")
    number = parse_int_or(port, "ERR Invalid master port", 0, _PORT_MAX)
    address = (to_text(host), number)
    known = replication.address
    if known is not None and (known[0].lower(), known[1]) == (address[0].lower(), number):
        return Simple("OK Already connected to specified master")
    replication.replicate_from(*address)
    ctx.world.log("notice", f"REPLICAOF {address[0]}:{number} enabled (user request from '{ctx.session.address}')")
    return OK


_ADDRESS: Final = one_of(
    "args", block("host-port", value("host"), value("port")), block("no-one", flag("NO"), flag("ONE"))
)


@command(
    "REPLICAOF",
    _ADDRESS,
    flags=_FOLLOW,
    group="server",
    reach=Reach.NODE,
    since="5.0.0",
    arity=3,  # two words in either form
    raw=True,  # takes either an address or NO ONE
)
def replicaof(ctx: Context, words: list[bytes]) -> Simple:
    """Makes this node a replica of another one, or a primary."""
    return _follow(ctx, words[1], words[2])


@command(
    "SLAVEOF",
    _ADDRESS,
    flags=_FOLLOW,
    group="server",
    reach=Reach.NODE,
    since="1.0.0",
    arity=3,  # as for REPLICAOF
    raw=True,  # as for REPLICAOF
    doc_flags=Doc.DEPRECATED,
    replaced_by="`REPLICAOF`",
    deprecated_since="5.0.0",
)
def slaveof(ctx: Context, words: list[bytes]) -> Simple:
    """Makes this node a replica of another one, or a primary."""
    return _follow(ctx, words[1], words[2])


@command(
    "ROLE", flags=Flags.NOSCRIPT | Flags.LOADING | Flags.STALE | Flags.FAST, group="server", since="2.8.12",
    reach=Reach.NODE, acl=("admin", "dangerous"),  # the replication topology is for operators
)  # fmt: skip
def role(ctx: Context) -> Reply:
    """Returns the node's role and replication offset, with its replicas or its primary."""
    replication = ctx.replication
    replication.flush()
    if replication.address is not None:
        host, port = primary_address(ctx, hides_cluster=ctx.session.mode.hides_cluster)
        link = replication.link
        word = "connect" if link is None else link.state.word
        offset = replication.history.offset if replication.history.known else -1
        return [b"slave", to_bytes(host), port, word.encode(), offset]
    replicas: list[Reply] = []
    for replica in replication.primary.replicas.values():
        if replica.phase is Phase.ONLINE:
            host, port = replica_address(ctx, replica, hides_cluster=ctx.session.mode.hides_cluster)
            replicas.append([host.encode(), b"%d" % port, b"%d" % replica.acked])
    return [b"master", replication.history.offset, replicas]


# ---- synchronization


@command("SYNC", flags=_SYNC, group="server", reach=Reach.SNAPSHOT, since="1.0.0")
def sync(ctx: Context) -> Any:
    """Starts replication on this connection: a snapshot, followed by all writes."""
    _refuse_filtered(ctx)
    return ctx.replication.syncs.synchronize(ctx.session, None, -1)


@command(
    "PSYNC",
    value("replicationid"),
    integer("offset"),
    flags=_SYNC,
    group="server",
    reach=Reach.SNAPSHOT,
    since="2.8.0",
    arity=-3,  # FAILOVER may follow
    raw=True,  # FAILOVER is not in the documented grammar
)
def psync(ctx: Context, words: list[bytes]) -> Any:
    """Starts replication on this connection, resuming from a replication ID and offset if possible."""
    replication = ctx.replication
    replication.syncs.refuse_outdated(ctx.session)
    replication_id = words[1].decode("ascii", "backslashreplace")
    if len(words) > 3 and words[3].lower() == b"failover":
        _take_over(ctx, replication_id)
    _refuse_filtered(ctx)
    return replication.syncs.synchronize(ctx.session, replication_id.lower(), parse_int(words[2]))


def _refuse_filtered(ctx: Context) -> None:
    """As in Redis, a filtered snapshot requires the EOF capability. Raises ReplyError."""
    replica = ctx.session.replica
    if replica is not None and (replica.without_data or replica.without_functions) and not replica.takes_mark:
        raise ReplyError("ERR Filtered replica requires EOF capability")


def _take_over(ctx: Context, replication_id: str) -> None:
    """Handle PSYNC FAILOVER, with which the primary promotes this node. Raises ReplyError."""
    replication = ctx.replication
    ctx.world.log("warning", f"Failover request received for replid {replication_id}.")
    if not replication.is_replica:
        raise ReplyError("ERR PSYNC FAILOVER can't be sent to a master.")
    if replication_id.lower() != replication.history.id:
        raise ReplyError("ERR PSYNC FAILOVER replid must match my replid.")
    replication.promote()
    ctx.world.log("notice", f"MASTER MODE enabled (failover request from '{ctx.session.address}')")


@command(
    "REPLCONF",
    flags=Flags.ADMIN | Flags.NOSCRIPT | Flags.LOADING | Flags.STALE | Flags.ALLOW_BUSY,
    group="server",
    reach=Reach.CONNECTION,
    since="3.0.0",
    arity=-1,  # any number of pairs
    raw=True,  # pairs of a name and a value
    doc_flags=Doc.SYSCMD,
)
def replconf(ctx: Context, words: list[bytes]) -> Any:
    """An internal command with which replicas and primaries exchange ports, capabilities and offsets."""
    if len(words) % 2 == 0:
        raise SyntaxFault
    replication = ctx.replication
    for at in range(1, len(words), 2):
        name, text = words[at].lower(), words[at + 1]
        if name == b"ack" and ctx.session.is_primary and at + 2 < len(words) and words[at + 2] in _FROM_PRIMARY:
            return _obey(ctx, _FROM_PRIMARY[words[at + 2]], words)
        if name == b"ack":
            return _acknowledged(ctx, words, at)
        if name == b"getack":
            if ctx.session.is_primary and replication.feed_in is not None:
                replication.feed_in.want_ack()
            return NO_REPLY
        setter = _SETTERS.get(name)
        if setter is None:
            raise ReplyError(f"ERR Unrecognized REPLCONF option: {to_text(words[at])}")
        setter(replication.downstream.introduce(ctx.session), text)
    return OK


def _acknowledged(ctx: Context, words: list[bytes], at: int) -> Any:
    """ACK offset [FACK offset | COPY node/copy_id]. It never gets a reply."""
    if ctx.session.is_replica:
        try:
            offset = parse_int(words[at + 1])
            fsynced = parse_int(words[at + 3]) if len(words) > at + 3 and words[at + 2].lower() == b"fack" else NO_AOF
        except ReplyError:
            return NO_REPLY
        if len(words) > at + 3 and words[at + 2].lower() == b"copy":
            node, _, copy_id = words[at + 3].decode("ascii", "replace").partition("/")
            ctx.replication.downstream.identify(ctx.session, (node, copy_id))
        ctx.replication.acks.acknowledged(ctx.session, offset, fsynced)
    return NO_REPLY


def _obey(ctx: Context, handle: Callable[[Context, bytes], None], words: list[bytes]) -> Any:
    """Handle a message that a primary has put into its stream as ``REPLCONF ACK 0 name packed``."""
    try:
        handle(ctx, words[-1])
    except Malformed as malformed:
        raise ReplyError(f"ERR {malformed}") from None
    ctx.replicate(*words)
    return NO_REPLY


def _apply_to_ledger(ctx: Context, packed: bytes) -> None:
    """See ``ledger.replicated``."""
    if ctx.config.cluster_enabled:  # elsewhere nothing would ever release the locks
        ctx.sharding.ledger.apply(packed)
    ctx.propagate()


def _set_revisions(ctx: Context, packed: bytes) -> None:
    """See ``revisions.replicated``."""
    ctx.sharding.revisions.update(Definitions.unpack(packed).entries)
    ctx.propagate()


def _set_slot_state(ctx: Context, packed: bytes) -> None:
    """See ``SlotState.replicated``."""
    ctx.sharding.inherit(packed)
    ctx.propagate()


def _sync_aof(ctx: Context, _: bytes) -> None:
    """A client of the primary waits in WAITAOF."""
    ctx.replication.propagation.synced.demand()


_FROM_PRIMARY: Final[dict[bytes, Callable[[Context, bytes], None]]] = {
    ledger.FIELD: _apply_to_ledger,
    revisions.FIELD: _set_revisions,
    slot_state.FIELD: _set_slot_state,
    comparison.FIELD: answer_as_replica,
    FSYNC_FIELD: _sync_aof,
}


def _set_port(replica: Replica, text: bytes) -> None:
    replica.port = parse_int(text)


def _set_address(replica: Replica, text: bytes) -> None:
    if len(text) >= _ADDRESS_MAX:
        raise ReplyError(f"ERR REPLCONF ip-address provided by replica instance is too long: {len(text)} bytes")
    replica.announced_address = to_text(text)


def _set_capability(replica: Replica, text: bytes) -> None:
    """Unknown capabilities come from newer versions and are ignored."""
    replica.takes_mark = replica.takes_mark or text.lower() == b"eof"
    replica.speaks_psync2 = replica.speaks_psync2 or text.lower() == b"psync2"
    replica.reads_redis = replica.reads_redis or text.lower() == READS
    replica.reads_8_12 = replica.reads_8_12 or text.lower() == READS_8_12
    replica.tail_only = replica.tail_only or text.lower() == TAIL_ONLY
    if text.startswith(FOLLOWS):
        replica.follows = text.removeprefix(FOLLOWS).decode("latin-1")


def _set_snapshot_only(replica: Replica, text: bytes) -> None:
    replica.snapshot_only = parse_int(text) == 1


def _set_filter(replica: Replica, text: bytes) -> None:
    words = text.split()
    for word in words:
        if word.lower() != b"functions":
            shown = to_text(word)
            raise ReplyError(f"ERR Unsupported rdb-filter-only option: {shown}")
    replica.without_data = True
    replica.without_functions = not words


def _set_version(replica: Replica, text: bytes) -> None:
    replica.version = to_text(text)


_SETTERS: Final[dict[bytes, Callable[[Replica, bytes], None]]] = {
    b"listening-port": _set_port,
    b"ip-address": _set_address,
    b"capa": _set_capability,
    b"rdb-only": _set_snapshot_only,
    b"rdb-filter-only": _set_filter,
    b"version": _set_version,
}


# ---- WAIT and WAITAOF


@command(
    "WAIT",
    integer("numreplicas"),
    value("timeout"),
    flags=Flags.BLOCKING,
    group="generic",
    reach=Reach.WRITTEN_SHARDS,
    since="3.0.0",
    acl=("connection",),  # Redis puts it in @connection
    drop_acl=("keyspace",),
    tips=("request_policy:all_shards", "response_policy:agg_min"),
)
def wait(ctx: Context, count: int, timeout: bytes) -> Any:
    """Blocks until the given number of replicas have acknowledged this client's writes or the timeout is reached;
    returns how many have."""
    replication = ctx.replication
    if replication.is_replica:
        raise ReplyError(
            "ERR WAIT cannot be used with replica instances. Please also note that since Redis 4.0 if a replica is "
            "configured to be writable (which is not the default) writes to replicas are just local and are not "
            "propagated."
        )
    milliseconds = wait_timeout(timeout, ctx.now)
    reached = replication.acks.reached(ctx.session)
    if reached >= count or ctx.inside:
        return reached
    deadline = ctx.now + milliseconds if milliseconds else None
    reply = ctx.block((), deadline, lambda ctx: None, reached)
    replication.acks.wait(ctx.session, count, -1)
    return reply


@command(
    "WAITAOF",
    integer("numlocal"),
    integer("numreplicas"),
    value("timeout"),
    flags=Flags.BLOCKING,
    group="generic",
    reach=Reach.WRITTEN_SHARDS,
    since="7.2.0",
    acl=("connection",),  # as for WAIT
    drop_acl=("keyspace",),
    tips=("request_policy:all_shards", "response_policy:agg_min"),
)
def waitaof(ctx: Context, local: int, count: int, timeout: bytes) -> Any:
    """Blocks until this client's writes are synced (fsync) to the append-only files of this node and of the given
    number of replicas, or the timeout is reached."""
    if not 0 <= local <= 1:
        raise ReplyError("ERR value is out of range, must be between 0 and 1")
    if count < 0:
        raise ReplyError("ERR value is out of range, must be positive")
    milliseconds = wait_timeout(timeout, ctx.now)
    replication = ctx.replication
    if replication.is_replica:
        raise ReplyError(
            "ERR WAITAOF cannot be used with replica instances. Please also note that writes to replicas are just "
            "local and are not propagated."
        )
    if local and not ctx.config.appendonly:
        raise ReplyError(NO_LOCAL_AOF)
    here, there = replication.acks.fsynced(ctx.session)
    if (here >= local and there >= count) or ctx.inside:
        return [here, there]
    deadline = ctx.now + milliseconds if milliseconds else None
    reply = ctx.block((), deadline, lambda ctx: None, [here, there])
    replication.acks.hasten_fsyncs(ctx.session, count, local)
    replication.acks.wait(ctx.session, count, local)
    return reply


def wait_timeout(word: bytes, now: int = 0) -> int:
    """Parse a timeout in milliseconds; 0 means none. Raises ReplyError."""
    try:
        number = parse_int(word)
    except ReplyError:
        raise ReplyError("ERR timeout is not an integer or out of range") from None
    if number < 0:
        raise ReplyError("ERR timeout is negative")
    if number > INT64_MAX - now:
        raise ReplyError("ERR timeout is out of range")
    return number


# ---- FAILOVER


@command(
    "FAILOVER",
    maybe(block("target", value("host"), integer("port"), maybe(flag("FORCE")), token="TO")),
    maybe(flag("ABORT")),
    maybe(integer("milliseconds", token="TIMEOUT")),
    flags=Flags.ADMIN | Flags.NOSCRIPT | Flags.STALE,
    group="server",
    reach=Reach.NODE,
    since="6.2.0",
    arity=-1,  # all arguments are optional
    raw=True,  # options come in any order; FORCE need not follow TO
)
def failover(ctx: Context, words: list[bytes]) -> Simple:
    """Starts a coordinated failover from this primary to one of its replicas."""
    if ctx.sharding.cluster is not None:
        raise ReplyError("ERR FAILOVER not allowed in cluster mode. Use CLUSTER FAILOVER command instead.")
    target: tuple[str, int] | None = None
    timeout: int | None = None
    abort = force = False
    at = 1
    while at < len(words):
        option, left = words[at].lower(), len(words) - at - 1
        if option == b"abort" and len(words) == 2:
            abort = True
        elif option == b"timeout" and left and timeout is None:
            timeout = parse_int(words[at + 1])
            if timeout <= 0:
                raise ReplyError("ERR FAILOVER timeout must be greater than 0")
            at += 1
        elif option == b"to" and left >= 2 and target is None:
            target = (to_text(words[at + 1]), parse_int(words[at + 2]))
            at += 2
        elif option == b"force" and not force:
            force = True
        else:
            raise SyntaxFault
        at += 1
    if abort:
        ctx.replication.failover.abort("Failover manually aborted")
    else:
        ctx.replication.failover.begin(target, force=force, timeout=timeout)
    return OK


@debug("REPLICATE", "<word> [<word> ...]", 1, None)
def replicate(ctx: Context, *words: bytes) -> Simple:
    """Send a command to the replicas without running it here, which makes their data diverge."""
    if ctx.replication.history.backlog is not None and not ctx.replication.is_replica:
        ctx.replication.downstream.feed(None, list(words))
    return OK
