"""Rediscovery through seed hosts after all nodes have changed their addresses.

A single restarted node does not need this: it connects to its peers, which see its new address. After a Kubernetes or
Docker restart, however, all stored addresses may be stale. So a node that cannot reach all its peers resolves
``cluster-seeds`` and the missing nodes' announced hostnames, and pings each address that has no link yet. A receiver
that knows the sender learns its address, the sender recognizes known nodes by their replies, and gossip does the rest.

This never adds a node. An address may now belong to another cluster, or to an unknown or forgotten node; neither the
PING nor its reply changes anything then. Only CLUSTER MEET joins two clusters. Nor does a replica sync from another
server that now has its primary's address: it waits until the primary has replied on the bus.
"""

from ipaddress import ip_address
from typing import TYPE_CHECKING

from ..bus.messages import Ping
from ..bus.validation import valid_header
from ..effects import Resolve
from ..events import Received
from ..liveness.addresses import update_address
from ..liveness.gossip import may_gossip, ping
from ..peers import Peer
from ..timing import GIVE_UP, HOUSEKEEPING, LONGEST_SEARCH_PAUSE, RECHECK, SILENCE
from ..topology.nodes import HANDSHAKE, Node

if TYPE_CHECKING:
    from ..core import Core

_HOSTS_MAX = 16
_PLACES_MAX = 16
"""The most hosts resolved, and addresses dialled per result, in one search. A few suffice, since gossip does the
rest."""


def search(core: Core) -> None:
    """Look for the nodes that are missing, if it is time."""
    state = core.bus.search
    if core.now < state.due:
        return
    if not core.settings.seeds:
        state.due = float("inf")
        return
    missing = _missing_nodes(core)
    for link, since in list(state.dialled.items()):
        if not missing or core.now >= since + GIVE_UP:
            _close_probe(core, link)
    if not missing:
        state.places.clear()
    elif len(missing) > state.missing:
        state.pause = RECHECK
        state.ask_at = core.now + state.pause
    elif core.now >= state.ask_at:
        longest = LONGEST_SEARCH_PAUSE if core.view.state == "ok" else core.settings.node_timeout * SILENCE
        state.pause = min(2 * state.pause, longest)
        state.ask_at = core.now + state.pause
        core.out.append(Resolve(_hosts(core, missing)))
    state.missing = len(missing)
    state.due = min(state.ask_at, core.now + HOUSEKEEPING) if missing else core.bus.next_random_ping


def _missing_nodes(core: Core) -> list[Node]:
    """A node that relies on the voters misses nobody while it reaches most, because they tell it of new addresses.
    Otherwise a failed host would have all nodes search at once."""
    view = core.view
    voters = filter(None, map(core.peers.get, view.voter_list.ids))
    if core.relies_on_voters and sum(voter.links.is_up for voter in voters) + view.votes(view.me) >= view.quorum:
        return []
    return [view.nodes[peer.id] for peer in core.peers.values() if not (peer.links.is_up or _is_new(core, peer))]


def _is_new(core: Core, peer: Peer) -> bool:
    """Whether a peer's address has only just been learned, and no dial of it has failed."""
    is_untried = peer.born > core.started and not (peer.links.redials or peer.pings.acked)
    node = core.view.nodes[peer.id]
    return bool(node.flags & HANDSHAKE) or (is_untried and bool(node.ip))


def _hosts(core: Core, missing: list[Node]) -> tuple[tuple[str, int], ...]:
    # A node without an address has no port either. Assume ours: nodes of a cluster usually share it.
    names = [(node.hostname, node.bus_port or core.view.me.bus_port) for node in missing if node.hostname]
    hosts = list(dict.fromkeys([*core.settings.seeds, *names]))
    return tuple(core.rng.sample(hosts, min(len(hosts), _HOSTS_MAX)))


def ask(core: Core, places: tuple[tuple[str, int], ...]) -> None:
    """Probe the resolved addresses whose nodes are not known yet."""
    state = core.bus.search
    if not state.missing:
        return  # all have been found meanwhile
    # On dual-stack hosts, keep the cluster's address family: clients may not support the other.
    places = tuple(place for place in places if _kind(place[0]) == _kind(core.view.me.ip)) or places
    homes = {(core.view.nodes[peer.id].ip, core.view.nodes[peer.id].bus_port): peer for peer in core.peers.values()}
    for place in core.rng.sample(places, min(len(places), _PLACES_MAX)):
        peer = homes.get(place) or core.peers.get(state.places.get(place, ""))
        if peer is not None and peer.links.is_up:
            if may_gossip(core):
                ping(core, peer)  # its pong carries other nodes' addresses
        elif _should_probe(core, place):
            link = core.dial_at(*place)
            state.links[link], state.dialled[link] = place, core.now


def _kind(ip: str) -> bool:
    return ":" in ip


def _should_probe(core: Core, place: tuple[str, int]) -> bool:
    """Whether the address is neither this node's nor being probed. Loopback is only used if all nodes are on this host,
    since it would be wrong for other hosts."""
    me = core.view.me
    if (
        place == (me.ip, me.bus_port)
        or core.bus.search.places.get(place) == me.id
        or place in core.bus.search.links.values()
    ):
        return False
    return not _is_loopback(place[0]) or all(not n.ip or _is_loopback(n.ip) for n in core.view.nodes.values())


def _is_loopback(ip: str) -> bool:
    try:
        return ip_address(ip).is_loopback
    except ValueError:
        return False  # a name that was announced as an address


def greet(core: Core, link: int) -> None:
    """Ping a probed address once it is connected."""
    if link in core.bus.search.links:
        core.send(link, Ping(core.header))


def lose(core: Core, link: int) -> None:
    """Forget a probe whose link failed or closed."""
    core.bus.search.links.pop(link, None)
    core.bus.search.dialled.pop(link, None)


def found(core: Core, event: Received) -> bool:
    """Handle a reply on a probe link. If it is from a missing node, assign the link to it and return True."""
    place = core.bus.search.links.get(event.link)
    if place is None:
        return False
    header = event.message.header
    peer = core.peers.get(header.sender)
    if peer is None or peer.links.is_up or not valid_header(header):
        if peer is None and header.sender != core.view.myself and core.bus.search.places.get(place) != header.sender:
            core.log("notice", f"Ignoring unknown node at {place[0]}, bus port {place[1]}.")
        _close_probe(core, event.link)
    else:
        update_address(core, peer, event, header)
        lose(core, event.link)
        core.adopt(peer, event.link)
    core.bus.search.places[place] = header.sender
    return peer is not None and peer.links.outbound == event.link


def _close_probe(core: Core, link: int) -> None:
    lose(core, link)
    core.cut(link)
