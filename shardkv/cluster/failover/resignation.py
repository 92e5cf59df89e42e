"""A primary that is about to stop hands its slots over (SHUTDOWN FAILOVER).

It asks one replica to begin an ordinary manual failover, which loses no write, and keeps running meanwhile: it has to
report its final offset, and perhaps to vote. The request is a flag in a ping, which earlier releases ignore. A replica
that cannot take over ignores it too, so each gets a short turn.
"""

from __future__ import annotations

from dataclasses import replace

from shardkv.resp.replies import Reply

from ..bus.messages import RESIGNING, Ping
from ..core import Core
from ..gossip import ping
from ..nodes import FAIL, FAILING, NOFAILOVER
from ..orders import Failover, Resign
from ..peers import Peer
from ..quorum.leading import may_stand
from .manual_failover import fail_over

_TURN = 0.25
"""Seconds that a replica has to answer before the next one is asked."""
_PATIENCE = 1.0
"""Seconds after which the primary stops without a successor, unless one has answered."""


def resign(core: Core, order: Resign) -> Reply:
    """Ask a replica to take over. Returns 1 while that may still happen, and is called again until it returns 0."""
    view = core.view
    if not view.me.slots:
        replaced = 0 < order.waited < core.settings.manual_failover_timeout
        return int(replaced and (_tell_peers(core) or _is_still_needed(core)))
    core.resigned_at = None
    replicas = [
        core.peers[node.id] for node in view.replicas_of(view.myself) if not node.flags & (FAILING | NOFAILOVER)
    ]
    replicas = sorted((peer for peer in replicas if peer.link_up), key=lambda peer: (-peer.offset, peer.id))
    if any(peer.id == core.pausing_for for peer in replicas):
        return 1
    if not replicas or order.waited >= max(_PATIENCE, _TURN * len(replicas)):
        return 0
    chosen = replicas[int(order.waited / _TURN) % len(replicas)]
    core.send_to(chosen.id, Ping(replace(core.header, mflags=core.header.mflags | RESIGNING), briefly=True))
    return 1


def _tell_peers(core: Core) -> bool:
    """Ping the nodes that may not know yet that this one has stepped down, and return whether to wait for them. A voter
    that has not heard it backs the successor only after a node timeout."""
    core.resigned_at = since = core.resigned_at or core.now
    unaware = [peer for peer in core.peers.values() if peer.link_up and peer.acked < since]
    for peer in unaware:
        ping(core, peer)
    return bool(unaware) and core.now < since + _PATIENCE


def _is_still_needed(core: Core) -> bool:
    """With quorum durability, whether the successor has yet to lead. It would wait a node timeout for this node's
    lease, if the messages that give it up were not sent."""
    me = core.view.me
    successor, noted = core.peers.get(me.primary or ""), core.view.in_sync.get(me.shard_id)
    if successor is None or noted is None or not noted.copies:
        return False
    return successor.link_up and noted.since[1] == me.id


def receive_resignation(core: Core, primary: Peer) -> None:
    """Begin a manual failover, if this replica follows the primary's stream and may be elected."""
    view = core.view
    willing = not view.me.flags & NOFAILOVER and core.manual_until is None
    reachable = primary.link is not None and not view.nodes[primary.id].flags & FAIL
    if willing and reachable and core.replica_staleness.linked and may_stand(core):
        core.log("notice", f"Primary {primary.id} is shutting down: taking over.")
        fail_over(core, Failover())
