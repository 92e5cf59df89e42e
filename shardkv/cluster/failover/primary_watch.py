"""Lets a replica notice quickly that its primary has stopped answering.

A replica pings its primary often enough to notice silence within ``Settings.watch_interval``. It then sends its offset
to the other replicas, so that they can rank each other. It also sends an ``Alert`` to the voters, which ping the
primary at once. All of them therefore suspect a hung primary at the same time, one node timeout later.

Listed voters notice by themselves when a primary stops renewing its lease (``links.py``). With them, a replica that
has all of its primary's stream only looks whether its regular pings are answered.
"""

from typing import TYPE_CHECKING

from ..bus.messages import Alert, Pong
from ..bus.pings import ping_unless_asked
from ..liveness.gossip import ping
from ..peers import Peer
from ..retries import next_renewal
from ..topology.nodes import FAIL

if TYPE_CHECKING:
    from ..core import Core


def _pong_timeout(core: Core) -> float:
    """Seconds that a pong may take before other nodes are alerted. The rest of the interval lies between two pings."""
    return core.settings.watch_interval / 4


def _relies_on_voters(core: Core) -> bool:
    """Frequent pongs also tell a replica whether a silent stream is dead (``replication/stuck_link.py``)."""
    primary, data = core.peers.get(core.view.me.primary or ""), core.data
    is_current = data.linked and primary is not None and data.offset >= primary.announced.offset
    return core.relies_on_voters and is_current


def primary_answered(core: Core, primary: Peer) -> None:
    """Record that the primary has answered, so nothing needs to be checked until the next ping."""
    if not _relies_on_voters(core):
        core.as_replica.watch.due = primary.pings.last_sent + core.settings.watch_interval - _pong_timeout(core)


def watch(core: Core) -> None:
    """On a replica, check the primary if that is due."""
    if core.now < core.as_replica.watch.due:
        return
    interval, relies_on_voters = core.settings.watch_interval, _relies_on_voters(core)
    core.as_replica.watch.due = next_renewal(core) if relies_on_voters else core.now + interval
    view = core.view
    primary = view.nodes.get(view.me.primary or "")
    if primary is None or primary.flags & FAIL:
        core.as_replica.watch.alerted = False
        core.as_replica.watch.due = core.now + interval if view.me.is_replica else float("inf")
        return
    peer = core.peers[primary.id]
    asked = peer.pings.unanswered_since
    late_at = (max(asked, peer.arrivals.last) if asked else core.now) + _pong_timeout(core)
    if core.now < late_at:
        core.as_replica.watch.alerted = False
        if relies_on_voters:
            return
        ping_unless_asked(core, peer)
        if peer.pings.unanswered_since:
            core.as_replica.watch.due = late_at
        return
    if not core.as_replica.watch.alerted:
        core.as_replica.watch.alerted = True
        _alert(core, primary.id)


def _alert(core: Core, primary: str) -> None:
    header = core.header
    for node in core.view.nodes.values():
        peer = core.peers.get(node.id)
        if peer is None or peer.links.outbound is None or not peer.links.is_up or node.id == primary:
            continue
        if node.primary == primary:
            core.send(peer.links.outbound, Pong(header))
            core.watch_peer(peer)
        elif core.view.votes(node):
            core.send(peer.links.outbound, Alert(header))


def receive_alert(core: Core, replica: Peer) -> None:
    """Ping the sender's primary now, unless a ping is already outstanding."""
    primary = core.peers.get(core.view.nodes[replica.id].primary or "")
    if primary is not None and primary.links.is_up and not primary.pings.unanswered_since:
        ping(core, primary)
