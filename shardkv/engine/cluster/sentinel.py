"""With ``endpoint-port`` or ``cluster-proxy``, every node answers the discovery commands of Sentinel clients, so that a
client without cluster support finds another node when its own fails.

A service name stands for the primary that owns the name's slot, or for the next healthy one. All nodes therefore give
the same answer, and different names spread their clients over the cluster. With endpoint ports every name stands for
the front: clients get its endpoint port, and the replica ports of its replicas.

Clients follow a failover in different ways. Some ask again when their connection breaks, some take the address from
``+switch-master`` (Jedis, go-redis), and some ask again on other events (node-redis, Lettuce).
"""

from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final

from ...cluster.clients.routing import client_port
from ...cluster.settings import Endpoint
from ...cluster.topology.nodes import FAILING, UNKNOWN_YET, Node
from ...declaration.flags import Flags
from ...declaration.spec import make_command
from ...errors import ReplyError
from ...keyspace.slots import key_slot
from ...resp.replies import NullArray
from ...state.context import Context
from ...state.late_modules import front, orders
from ...state.session import Session
from ...utf8 import to_bytes, to_text

if TYPE_CHECKING:
    from ...cluster.topology.view import ClusterView

#: How many other nodes SENTINEL SENTINELS lists at most. Clients connect to all of them.
_LISTED_MAX: Final = 8
#: Clients go on to their next Sentinel after this error, and not after a null or an entry that is marked as down. It is
#: only for a node that is cut off: during an election the next may be the frozen primary, which never answers.
_UNKNOWN: Final = "IDONTKNOW This node knows no healthy master now; ask another"
#: Connections that have last sent one of these belong to tools, which may be moving the name's slot.
_OF_TOOLS: Final = ("cluster", "migrate", "restore-asking", "sentinel")
_ARITY: Final = {
    b"masters": 2,
    b"myid": 2,
    **dict.fromkeys((b"get-master-addr-by-name", b"master", b"replicas", b"slaves", b"sentinels"), 3),
}


def _names(ctx: Context) -> list[bytes]:
    return to_bytes(ctx.config.cluster_proxy_sentinel_names).split()


def _view(ctx: Context) -> ClusterView:
    assert ctx.sharding.cluster is not None
    view: ClusterView = ctx.sharding.cluster.view
    return view


def _slot(view: ClusterView, name: bytes) -> int:
    return front.FRONT_SLOT if view.me.endpoint_port else key_slot(name)


def _named(view: ClusterView, name: bytes) -> Node | None:
    """The node for a service; while none is healthy, the failed one. None if this node is cut off."""
    slot = _slot(view, name)
    return None if front.is_cut_off(view) else front.front_of(view, slot) or view.owner_of(slot)


def _address(ctx: Context, node: Node, client: Session, role: bytes = b"master") -> list[bytes]:
    """The host and port at which a client reaches a node in a role."""
    assert ctx.sharding.cluster is not None
    by_name = ctx.sharding.cluster.machine.settings.preferred_endpoint is Endpoint.HOSTNAME
    host = (by_name and node.hostname) or node.ip or client.local_address.rpartition(":")[0].strip("[]")
    port = {b"master": node.endpoint_port, b"slave": node.replica_port or node.endpoint_port}.get(role)
    return [host.encode(), b"%d" % (port or client_port(node, client.secure))]


def _entry(ctx: Context, node: Node, role: bytes, name: bytes = b"") -> dict[bytes, bytes]:
    host, port = _address(ctx, node, ctx.session, role)
    entry = {
        b"name": name or host + b":" + port,
        b"ip": host,
        b"port": port,
        b"runid": node.id.encode(),
        b"flags": role,
    }
    if node.failing:  # some clients look for the flag, and others for the field
        entry |= {b"flags": role + b",s_down", b"s-down-time": b"%d" % ctx.config.cluster_node_timeout}
    return entry


def _others(view: ClusterView) -> list[Node]:
    nodes = (
        node for node in view.nodes.values() if node.id != view.myself and not node.flags & (FAILING | UNKNOWN_YET)
    )
    return sorted(nodes, key=lambda node: (not node.slots, node.id))[:_LISTED_MAX]


def _readable(view: ClusterView, primary: Node) -> list[Node]:
    """The replicas that clients may read from. With several shards, a replica port only leads them to the front."""
    replicas = view.replicas_of(primary.id)
    return [
        node for node in replicas if not node.endpoint_port or (node.replica_port and front.has_all_keys(view, node))
    ]


def _master(ctx: Context, name: bytes) -> dict[bytes, bytes]:
    view = _view(ctx)
    node = _named(view, name)
    entry = _entry(ctx, node or view.me, b"master", name)
    if node is None or node.failing:
        entry[b"flags"] = b"master,s_down,o_down"
    return entry | {
        b"role-reported": b"master",
        b"config-epoch": b"%d" % view.current_epoch,
        b"num-slaves": b"%d" % len(_readable(view, node) if node else ()),
        b"num-other-sentinels": b"%d" % len(_others(view)),
        b"quorum": b"%d" % view.quorum,
        b"down-after-milliseconds": b"%d" % ctx.config.cluster_node_timeout,
    }


def _replicas(ctx: Context, primary: Node) -> list[dict[bytes, bytes]]:
    host, port = _address(ctx, primary, ctx.session)
    status = b"err" if primary.failing else b"ok"
    link = {b"role-reported": b"slave", b"master-link-status": status, b"master-host": host, b"master-port": port}
    return [_entry(ctx, node, b"slave") | link for node in _readable(_view(ctx), primary)]


def _sentinel(ctx: Context, words: list[bytes]) -> Any:
    """Answers the discovery commands of Sentinel clients with a healthy node of the cluster."""
    if not ctx.sharding.proxying or ctx.session.mode.hides_cluster:
        raise ctx.commands.names.unknown(words, known=False)
    asked = words[1].lower() if len(words) > 1 else b""
    if _ARITY.get(asked) != len(words):
        raise ReplyError(
            f"ERR unknown subcommand or wrong number of arguments for '{to_text(asked[:128])}'. A cluster node answers "
            "SENTINEL MASTERS, MYID, and GET-MASTER-ADDR-BY-NAME, MASTER, REPLICAS and SENTINELS with a name"
        )
    view = _view(ctx)
    if asked == b"myid":
        return view.myself.encode()
    assert ctx.sharding.cluster is not None
    if not ctx.sharding.cluster.machine.discovered:
        ctx.sharding.cluster.order(orders.NoteDiscovery())
    if asked == b"masters":
        return [_master(ctx, name) for name in _names(ctx)]
    if words[2] not in _names(ctx):
        if asked == b"get-master-addr-by-name":
            return NullArray
        raise ReplyError("ERR No such master with that name")
    if asked == b"sentinels":
        return [_entry(ctx, other, b"sentinel", other.id.encode()) for other in _others(view)]
    node = _named(view, words[2])
    if node is None:
        raise ReplyError(_UNKNOWN)
    if asked == b"get-master-addr-by-name":
        return _address(ctx, node, ctx.session)
    return _master(ctx, words[2]) if asked == b"master" else _replicas(ctx, node)


SENTINEL: Final = make_command(
    "SENTINEL",
    _sentinel,
    flags=Flags.NOSCRIPT | Flags.LOADING | Flags.STALE,
    group="connection",
    since="8.2.0",
    arity=-1,
    raw=True,
)
SENTINEL.internal = True


@dataclass(slots=True)
class _Service:
    """What clients were last told of a name."""

    master: Node
    replicas: dict[object, Node]  #: the healthy ones, by address
    down: bool = False


def _place(node: Node) -> object:
    """All that ``_address`` takes from a master."""
    return node.ip, node.hostname, node.port, node.tls_port, node.endpoint_port


class Announcer:
    """Does what Sentinel does when a service changes: publishes its events to this node's subscribers, and disconnects
    the clients of a former master."""

    def __init__(self, ctx: Context) -> None:
        self._ctx = ctx
        self._seen: object = None
        self._services: dict[bytes, _Service] = {}

    def look(self) -> None:
        """Call when the cluster view may have changed."""
        ctx = self._ctx
        view = _view(ctx)
        if not ctx.sharding.proxying or view.identity is self._seen:
            return
        self._seen = view.identity
        for name in _names(ctx):
            old, master = self._services.get(name), front.front_of(view, _slot(view, name))
            was_here = old is not None and old.master.id == view.myself and not old.down
            if master is not None:
                healthy = (node for node in view.replicas_of(master.id) if not node.failing)
                replicas: dict[object, Node] = {(_place(node), node.replica_port): node for node in healthy}
                new = self._services[name] = _Service(master, replicas)
                if old is not None:
                    self._announce(name, old, new)
            elif old is not None and not old.down:
                old.down = True
                self._publish(b"+sdown", b"master", name, old.master)
            if was_here and (master is None or master.id != view.myself):
                self._disconnect_clients()

    def _announce(self, name: bytes, old: _Service, new: _Service) -> None:
        def of_replica(event: bytes, node: Node) -> None:
            self._publish(event, b"slave", node.id.encode(), (node, b"slave"), b"@", name, new.master)

        if old.master.id != new.master.id or _place(old.master) != _place(new.master):
            former = _view(self._ctx).nodes.get(old.master.id)
            if not old.down and (former is None or former.failing or former.id == new.master.id):
                self._publish(b"+sdown", b"master", name, old.master)
            self._publish(b"+switch-master", name, old.master, new.master)
            for node in {each.id: each for each in (old.master, *new.replicas.values())}.values():  # even if it is down
                of_replica(b"+slave", node)
            return
        if old.down:
            self._publish(b"-sdown", b"master", name, new.master)
        for place, node in (old.replicas | new.replicas).items():
            if (place in old.replicas) != (place in new.replicas):
                of_replica(b"+slave" if place in new.replicas else b"+sdown", node)

    def _publish(self, event: bytes, *parts: bytes | Node | tuple[Node, bytes]) -> None:
        """A master, or a node with its role, stands for a host and a port. They depend on the subscriber."""
        ctx = self._ctx

        def word(client: Session, part: bytes | Node | tuple[Node, bytes]) -> bytes:
            if isinstance(part, bytes):
                return part
            node, role = (part, b"master") if isinstance(part, Node) else part
            return b" ".join(_address(ctx, node, client, role))

        ctx.observers.messages.announce(event, lambda client: b" ".join(word(client, part) for part in parts))

    def _disconnect_clients(self) -> None:
        """Make applications ask again, so that all their connections are on one node. Nothing tells Sentinel clients
        from other plain clients, which are therefore spared only in a cluster that has none."""
        ctx = self._ctx
        assert ctx.sharding.cluster is not None
        if not ctx.sharding.cluster.machine.has_sentinel_clients:
            return
        for client in list(ctx.clients.sessions.values()):
            internal = client.is_replica or client.is_primary or client.unlimited or client.monitoring
            if client.mode.forwards and not (internal or client.last_command.startswith(_OF_TOOLS)):
                client.close_after_reply = True
                client.refresh()
                ctx.world.wake(client)
