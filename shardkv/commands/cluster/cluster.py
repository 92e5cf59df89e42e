"""The CLUSTER container and its queries, which render the view of the cluster state machine.

Outside cluster mode all subcommands return the same error.
"""

from ...cluster.migration.tasks import info_fields
from ...cluster.topology.nodes import SLOTS
from ...declaration.flags import Doc, Flags
from ...declaration.grammar import integer, value
from ...declaration.spec import command, container
from ...errors import ReplyError
from ...keyspace.slots import key_slot
from ...resp.replies import Reply, Verbatim
from ...state.context import Context
from ...state.late_modules import describe
from ...state.ports import ClusterPort
from ...state.replication.held_replies import mark_replies
from ...state.replication.key_scopes import keys_in, revealed_by
from ...state.sharding import slot_maps

_STALE = Flags.STALE
_LOADING = Flags.LOADING | Flags.STALE

container("CLUSTER", group="cluster", since="3.0.0", doc="A container for Redis Cluster commands.")


def cluster_port(ctx: Context) -> ClusterPort:
    """The node's cluster interface. Raises ReplyError outside cluster mode, and on the endpoint port."""
    port = ctx.sharding.cluster
    if port is None or ctx.session.mode.hides_cluster:
        raise ReplyError("ERR This instance has cluster support disabled")
    return port


def after_persisting(ctx: Context, reply: Reply, *, done: bool = False, taken: int = 0) -> Reply:
    """Defer the reply until this node has the slots that it is taking (``taken``), and the cluster state is on disk.
    Other clients are served meanwhile. ``done``: the reply holds even if the node becomes a replica before that."""
    port = cluster_port(ctx)
    if isinstance(reply, ReplyError) or (port.persisted and not taken & port.machine.taking):
        return reply
    if ctx.inside:
        port.settle()
        return reply
    session = ctx.session
    pending = ctx.block((), None, lambda ctx: None, reply, done=done)
    blocked = session.blocked

    def send_reply() -> None:
        if session.blocked is blocked is not None:
            refused, before = taken & ~port.machine.view.me.slots, len(session.out)
            ctx.observers.waiting.end(session, ReplyError("ERR Target node is not a master") if refused else reply)
            mark_replies(session.out, before, keys_in([blocked.words], ctx.commands.look_up, revealed_by))

    port.when_taken(taken, lambda: send_reply() if port.persisted else port.when_persisted(send_reply))
    return pending


# ---- introspection


@command("CLUSTER INFO", flags=_LOADING, group="cluster", since="3.0.0", tips=("nondeterministic_output",))
def cluster_info(ctx: Context) -> Reply:
    """Returns information about the state of a node."""
    port = cluster_port(ctx)
    machine = port.machine
    messages = machine.messages_sent(), machine.messages_received()
    migrations = info_fields(port.migrations.migration_tasks(), port.migrations.trimming)
    text = describe.info_text(machine.view, *messages, port.links_exceeded(), migrations)
    return Verbatim(text.encode())


@command(
    "CLUSTER NODES",
    flags=_LOADING,
    group="cluster",
    since="3.0.0",
    complexity="O(N) for N nodes",
    tips=("nondeterministic_output",),
)
def cluster_nodes(ctx: Context) -> Reply:
    """Returns the cluster configuration as this node sees it."""
    return _slot_map(ctx, slot_maps.NODES)


@command(
    "CLUSTER SLOTS",
    flags=_LOADING,
    group="cluster",
    since="3.0.0",
    complexity="O(N) for N nodes",
    tips=("nondeterministic_output",),
    doc_flags=Doc.DEPRECATED,
    replaced_by="`CLUSTER SHARDS`",
    deprecated_since="7.0.0",
    history={"4.0.0": "Added node IDs.", "7.0.0": "Added additional networking metadata field."},
)
def cluster_slots(ctx: Context) -> Reply:
    """Returns the mapping of slots to nodes."""
    if (former := ctx.sharding.former_view) is not None and ctx.sharding.has_former_clients:
        # A redirected client reads the map again, perhaps here. node-redis never recovers from an empty one.
        return describe.former_slots_reply(former, cluster_port(ctx).machine.settings, ctx.session.secure)
    return _slot_map(ctx, slot_maps.SLOTS if ctx.session.library_name else slot_maps.SLOTS_FOR_UNNAMED)


@command(
    "CLUSTER SHARDS",
    flags=_LOADING,
    group="cluster",
    since="7.0.0",
    complexity="O(N) for N nodes",
    tips=("nondeterministic_output",),
)
def cluster_shards(ctx: Context) -> Reply:
    """Returns the mapping of slots to shards with the details of their nodes."""
    return _slot_map(ctx, slot_maps.SHARDS)


def _slot_map(ctx: Context, kind: slot_maps.SlotMap) -> Reply:
    ctx.sharding.gave_map(ctx.session)
    machine, tls = cluster_port(ctx).machine, ctx.session.secure
    if ctx.inside:  # A script or a module needs the values.
        return kind.build(machine.view, machine.liveness(), machine.settings, tls)
    return ctx.sharding.slot_maps.reply(kind, machine, resp3=ctx.resp3, tls=tls)


@command("CLUSTER VOTERS", flags=_LOADING, group="cluster", since="8.10.0", tips=("nondeterministic_output",))
def cluster_voters(ctx: Context) -> Reply:
    """Returns the IDs of the voters; none until the cluster has been formed."""
    return [voter.encode() for voter in cluster_port(ctx).machine.view.voter_list.ids]


@command(
    "CLUSTER LINKS",
    flags=_LOADING,
    group="cluster",
    since="7.0.0",
    complexity="O(N) for N nodes",
    tips=("nondeterministic_output",),
)
def cluster_links(ctx: Context) -> Reply:
    """Returns the links of the cluster bus to and from other nodes."""
    return [
        {
            b"direction": link.direction.encode(),
            b"node": link.node.encode(),
            b"create-time": link.create_time,
            b"events": link.events.encode(),
            b"send-buffer-allocated": link.send_buffer_allocated,
            b"send-buffer-used": link.send_buffer_used,
        }
        for link in cluster_port(ctx).links()
    ]


@command("CLUSTER MYID", flags=_LOADING, group="cluster", since="3.0.0")
def cluster_myid(ctx: Context) -> Reply:
    """Returns the id of this node."""
    return cluster_port(ctx).machine.view.myself.encode()


@command("CLUSTER MYSHARDID", flags=_LOADING, group="cluster", since="7.2.0", tips=("nondeterministic_output",))
def cluster_myshardid(ctx: Context) -> Reply:
    """Returns the id of this node's shard."""
    view = cluster_port(ctx).machine.view
    return (view.my_shard_primary.shard_id or view.me.shard_id).encode()


def _replicas(ctx: Context, node: bytes) -> Reply:
    machine = cluster_port(ctx).machine
    return describe.replicas_lines(machine.view, machine.liveness(), node.decode("latin-1"), ctx.session.secure)


@command(
    "CLUSTER REPLICAS",
    value("node-id"),
    flags=Flags.ADMIN | _LOADING,
    group="cluster",
    since="5.0.0",
    complexity="O(N) for N replicas",
    tips=("nondeterministic_output",),
)
def cluster_replicas(ctx: Context, node: bytes) -> Reply:
    """Lists the replicas of a primary."""
    return _replicas(ctx, node)


@command(
    "CLUSTER SLAVES",
    value("node-id"),
    flags=Flags.ADMIN | _LOADING,
    group="cluster",
    since="3.0.0",
    complexity="O(N) for N replicas",
    tips=("nondeterministic_output",),
    doc_flags=Doc.DEPRECATED,
    replaced_by="`CLUSTER REPLICAS`",
    deprecated_since="5.0.0",
)
def cluster_slaves(ctx: Context, node: bytes) -> Reply:
    """Lists the replicas of a primary."""
    return _replicas(ctx, node)


@command(
    "CLUSTER COUNT-FAILURE-REPORTS",
    value("node-id"),
    flags=Flags.ADMIN | _LOADING,
    group="cluster",
    since="3.0.0",
    complexity="O(N) for N reports",
    tips=("nondeterministic_output",),
)
def cluster_count_failure_reports(ctx: Context, node: bytes) -> Reply:
    """Returns how many nodes report another one as failing."""
    return cluster_port(ctx).machine.failure_reports(node.decode("latin-1"))


# ---- keys and slots


@command("CLUSTER KEYSLOT", value("key"), flags=_LOADING, group="cluster", since="3.0.0", complexity="O(N) for N bytes")
def cluster_keyslot(ctx: Context, key: bytes) -> Reply:
    """Returns the hash slot of a key."""
    cluster_port(ctx)
    return key_slot(key)


@command("CLUSTER COUNTKEYSINSLOT", integer("slot"), flags=_STALE, group="cluster", since="3.0.0")
def cluster_countkeysinslot(ctx: Context, slot: int) -> Reply:
    """Returns the number of keys of the current database in a hash slot."""
    cluster_port(ctx)
    if not 0 <= slot < SLOTS:
        raise ReplyError("ERR Invalid slot")
    return 0 if slot in ctx.db.hidden else ctx.db.count_in_slot(slot)


@command(
    "CLUSTER GETKEYSINSLOT",
    integer("slot"),
    integer("count"),
    flags=_STALE,
    group="cluster",
    since="3.0.0",
    complexity="O(N) for N keys returned",
    tips=("nondeterministic_output",),
)
def cluster_getkeysinslot(ctx: Context, slot: int, count: int) -> Reply:
    """Returns some of the keys of the current database in a hash slot."""
    cluster_port(ctx)
    if not 0 <= slot < SLOTS or count < 0:
        raise ReplyError("ERR Invalid slot or number of keys")
    return [] if slot in ctx.db.hidden else ctx.session.seen_keys(ctx.db.keys_in_slot(slot, count))


def count_in_slot(ctx: Context, slot: int) -> int:
    """How many keys of a slot all databases hold."""
    return sum(database.count_in_slot(slot) for database in ctx.keys.databases if database is not None)
