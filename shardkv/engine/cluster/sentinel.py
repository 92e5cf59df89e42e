"""With ``cluster-proxy``, every node answers the discovery commands of Sentinel clients, so that a client without
cluster support finds another node when its own fails.

A service name stands for the primary that owns the name's slot, or for the next healthy one. All nodes therefore give
the same answer, and different names spread their clients over the cluster.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from ...cluster.nodes import FAILING, UNKNOWN_YET, Node
from ...cluster.routing import client_port
from ...cluster.settings import Endpoint
from ...config.quoting import to_bytes, to_text
from ...declaration.flags import Flags
from ...declaration.spec import make_command
from ...errors import ReplyError
from ...keyspace.slots import key_slot
from ...resp.replies import NullArray
from ...state.context import Context

if TYPE_CHECKING:
    from ...cluster.view import ClusterView

#: How many other nodes SENTINEL SENTINELS lists at most. Clients connect to all of them.
_LISTED_MAX: Final = 8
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


def _serving(view: ClusterView, name: bytes) -> Node | None:
    """The node for a service. None if this node is cut off from the majority, so that clients ask another."""
    primaries = [node for node in view.nodes.values() if node.slots]
    if len(view.reachable_voters()) < view.quorum:
        return None
    slot = key_slot(name)

    def distance(node: Node) -> int:
        following = node.slots >> slot or node.slots << 16384 - slot
        return (following & -following).bit_length()

    return min((node for node in primaries if not node.failing), key=distance, default=None)


def _address(ctx: Context, node: Node, tls: bool) -> list[bytes]:
    assert ctx.sharding.cluster is not None
    by_name = ctx.sharding.cluster.machine.settings.preferred_endpoint is Endpoint.HOSTNAME
    host = (by_name and node.hostname) or node.ip or ctx.session.local_address.rpartition(":")[0].strip("[]")
    return [host.encode(), b"%d" % client_port(node, tls)]


def _entry(ctx: Context, node: Node, role: bytes, name: bytes = b"") -> dict[bytes, bytes]:
    host, port = _address(ctx, node, ctx.session.secure)
    flags = role + b",s_down" if node.failing else role
    return {
        b"name": name or host + b":" + port,
        b"ip": host,
        b"port": port,
        b"runid": node.id.encode(),
        b"flags": flags,
    }


def _others(view: ClusterView) -> list[Node]:
    nodes = (
        node for node in view.nodes.values() if node.id != view.myself and not node.flags & (FAILING | UNKNOWN_YET)
    )
    return sorted(nodes, key=lambda node: (not node.slots, node.id))[:_LISTED_MAX]


def _master(ctx: Context, name: bytes) -> dict[bytes, bytes]:
    view = _view(ctx)
    node = _serving(view, name)
    entry = _entry(ctx, node or view.me, b"master" if node else b"master,s_down,o_down", name)
    return entry | {
        b"role-reported": b"master",
        b"config-epoch": b"%d" % view.current_epoch,
        b"num-slaves": b"%d" % len(view.replicas_of(node.id) if node else ()),
        b"num-other-sentinels": b"%d" % len(_others(view)),
        b"quorum": b"%d" % view.quorum,
        b"down-after-milliseconds": b"%d" % ctx.config.cluster_node_timeout,
    }


def _replicas(ctx: Context, primary: Node) -> list[dict[bytes, bytes]]:
    host, port = _address(ctx, primary, ctx.session.secure)
    link = {b"role-reported": b"slave", b"master-link-status": b"ok", b"master-host": host, b"master-port": port}
    return [_entry(ctx, node, b"slave") | link for node in _view(ctx).replicas_of(primary.id)]


def _sentinel(ctx: Context, words: list[bytes]) -> Any:
    """Answers the discovery commands of Sentinel clients with a healthy node of the cluster."""
    if not ctx.sharding.proxying:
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
    if asked == b"masters":
        return [_master(ctx, name) for name in _names(ctx)]
    node = _serving(view, words[2]) if words[2] in _names(ctx) else None
    if asked == b"get-master-addr-by-name":
        return NullArray if node is None else _address(ctx, node, ctx.session.secure)
    if words[2] not in _names(ctx):
        raise ReplyError("ERR No such master with that name")
    if asked == b"master":
        return _master(ctx, words[2])
    if asked == b"sentinels":
        return [_entry(ctx, other, b"sentinel", other.id.encode()) for other in _others(view)]
    return [] if node is None else _replicas(ctx, node)


SENTINEL: Final = make_command(
    "SENTINEL", _sentinel, flags=Flags.NOSCRIPT | Flags.STALE, group="connection", since="8.2.0", arity=-1, raw=True
)
SENTINEL.internal = True


class Announcer:
    """Publishes ``+switch-master`` to this node's subscribers when a service gets another node."""

    def __init__(self, ctx: Context) -> None:
        self._ctx = ctx
        self._seen: object = None
        self._serving: dict[bytes, Node] = {}

    def look(self) -> None:
        """Call when the cluster view may have changed."""
        ctx = self._ctx
        view = _view(ctx)
        if not ctx.sharding.proxying or view.token is self._seen:
            return
        self._seen = view.token
        for name in _names(ctx):
            old, new = self._serving.get(name), _serving(view, name)
            if new is not None:
                self._serving[name] = new
                if old is not None and old.id != new.id:
                    tls = ctx.config.tls_cluster
                    text = b" ".join((name, *_address(ctx, old, tls), *_address(ctx, new, tls)))
                    ctx.observers.messages.deliver(b"+switch-master", text, False)
