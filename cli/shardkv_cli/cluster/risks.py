"""Which single failure would stop a cluster or lose its data, and which failover cannot succeed. No I/O.

As for the keeper, a node's failure domain is its host, which is its IP address. The nodes of a cluster on one host fail
together whatever their roles, so nothing is said about that host.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from .plan import FEWEST_VOTERS
from .survey import NodeReport, Survey
from .voters import best_voters

KINDS: Final = frozenset({"ineligible", "host-votes", "host-nodes", "host-shard"})
_ADD: Final = "shardkv-admin add-node NEW_HOST:PORT"


class Risk(NamedTuple):
    """A weakness, with its repair in the text. ``nodes`` are the addresses of those that it is about."""

    kind: str
    text: str
    nodes: tuple[str, ...]


class Obstacle(NamedTuple):
    """Why a replica cannot take over. A ``passing`` one usually ends by itself."""

    text: str
    passing: bool = False


def risks(seen: Survey) -> Iterator[Risk]:
    """The replicas that would not be elected, and the hosts that the cluster cannot lose."""
    owners = [node for node in seen.nodes if node.line.slots and node.failure is None]
    heirs: dict[str, list[NodeReport]] = {owner.line.id: [] for owner in owners}
    for owner in owners:
        for replica in _replicas(seen, owner):
            if reason := _never_elected(replica, owner):
                text = f"{replica.address} would not replace {owner.address}: {reason}"
                yield Risk("ineligible", text, _places([replica]))
            else:
                heirs[owner.line.id].append(replica)
    if len({node.host for node in seen.nodes if node.line.joined}) > 1:
        yield from _crowded_voters(seen)
        yield from _crowded_nodes(seen)
        yield from _crowded_shards(seen, owners, heirs)


def voters_of(seen: Survey) -> list[NodeReport]:
    """The nodes on the voter list, or without one, the primaries with slots."""
    return [node for node in seen.nodes if node.votes] or [node for node in seen.nodes if node.line.slots]


def _replicas(seen: Survey, primary: NodeReport) -> list[NodeReport]:
    return [node for node in seen.nodes if node.line.primary == primary.line.id and node.failure is None]


def _places(nodes: Sequence[NodeReport]) -> tuple[str, ...]:
    return tuple(str(node.address) for node in nodes)


# Replicas -----------------------------------------------------------------------------------------------------------


def _never_elected(replica: NodeReport, primary: NodeReport) -> str:
    """Why a replica would never stand for election. One that has yet to catch up is a finding of its own."""
    if "nofailover" in replica.line.flags:
        return f"it has cluster-replica-no-failover ({_setting(replica, 'cluster-replica-no-failover no')})"
    outside = _outside_the_set(replica, primary)
    return outside.text if outside is not None and not outside.passing else ""


def is_catching_up(replica: NodeReport, primary: NodeReport) -> bool:
    """Whether a replica has yet to join the in-sync set of ``durability quorum``. A standby has caught up."""
    outside = not (replica.is_in_sync_with(primary) or replica.standby)
    return replica.quorum and primary.quorum and bool(primary.line.slots) and outside


def _outside_the_set(replica: NodeReport, primary: NodeReport) -> Obstacle | None:
    if not primary.quorum or replica.is_in_sync_with(primary):
        return None
    if not replica.quorum:
        repair = f"run shardkv-admin config {primary.address} set durability quorum"
        return Obstacle(f"it lacks its primary's durability quorum, so it never joins the in-sync set ({repair})")
    if primary.durability != "agreed":
        return None  # the primary does not know its set
    return Obstacle("it is not in the in-sync set (if that lasts, see its log and its lag)", passing=True)


def _setting(node: NodeReport, setting: str) -> str:
    return f"run redis-cli -h {node.address.host} -p {node.address.port} CONFIG SET {setting}, and change its file too"


def failover_obstacle(seen: Survey, replica: NodeReport, *, force: bool = False) -> Obstacle | None:
    """Why CLUSTER FAILOVER would not make a replica the primary, if a reason is known."""
    primary = next((node for node in seen.nodes if node.line.id == replica.line.primary), None)
    if replica.failure is not None:
        return Obstacle(replica.failure)
    if primary is None:
        return Obstacle(f"{seen.asked} does not know its primary", passing=True)
    if not primary.line.slots:
        return Obstacle(f"its primary {primary.address} has no slots")
    # What counts is whom the replica reaches, which may be more than this tool does.
    suspected = {line.id for line in replica.view or () if {"fail", "fail?"}.intersection(line.flags)}
    cut = {line.id for line in replica.view or () if not line.connected}
    down = [node for node in seen.nodes if node.failure is not None and node.line.id in suspected | cut]
    voters = voters_of(seen)
    lost = [node for node in voters if node in down]
    if 2 * len(lost) >= len(voters):
        return Obstacle(
            f"an election needs {len(voters) // 2 + 1} of {len(voters)} voters, and these are down: "
            f"{', '.join(_places(lost))}. Start them, or if they are lost for good, use --takeover"
        )
    if primary in down and not force:
        return Obstacle(f"its primary {primary.address} is down. Use --force, which loses the writes that it lacks")
    if not replica.linked and not force:
        reason = "it is still copying its primary's data" if replica.copying else "it has no link to its primary"
        return Obstacle(f"{reason} (see its log)", passing=True)
    # A primary admits a standby that asks to take over. With --force it is not asked.
    return None if replica.standby and not force else _outside_the_set(replica, primary)


# Hosts --------------------------------------------------------------------------------------------------------------


def _vital_hosts(electorate: Sequence[NodeReport]) -> dict[str, list[NodeReport]]:
    """The hosts without which no majority of these nodes is left, with their nodes."""
    by_host: dict[str, list[NodeReport]] = {}
    for node in electorate:
        by_host.setdefault(node.host, []).append(node)
    return {host: nodes for host, nodes in by_host.items() if 2 * len(nodes) >= len(electorate)}


def _crowded_voters(seen: Survey) -> Iterator[Risk]:
    voters = voters_of(seen)
    if len(voters) < FEWEST_VOTERS or not any(node.line.primary for node in seen.nodes):
        return  # no failover is possible on any hosts, which other findings say
    repair = f"run shardkv-admin voters {seen.asked} --auto"
    if len({node.host for node in seen.nodes if node.line.joined}) < FEWEST_VOTERS:
        repair = f"add a node on a third host with {_ADD} {seen.asked}, and then {repair}"
    elif _vital_hosts(best_voters(seen)):
        repair = f"start the nodes that are down, and then {repair}"
    for host, nodes in _vital_hosts(voters).items():
        text = f"losing the host {host} stops the cluster: it has {len(nodes)} of {len(voters)} votes ({repair})"
        yield Risk("host-votes", text, _places(nodes))


def _crowded_nodes(seen: Survey) -> Iterator[Risk]:
    """Quorum durability needs a majority of all nodes, voters or not."""
    members = [node for node in seen.nodes if node.line.joined]
    if any(node.quorum and node.line.slots for node in members):
        for host, nodes in _vital_hosts(members).items():
            text = (
                f"losing the host {host} stops the cluster: it has {len(nodes)} of {len(members)} nodes, and "
                f"durability quorum needs most of them (add {2 * len(nodes) + 1 - len(members)} on other hosts with "
                f"{_ADD} {seen.asked})"
            )
            yield Risk("host-nodes", text, _places(nodes))


def _crowded_shards(seen: Survey, owners: Sequence[NodeReport], heirs: dict[str, list[NodeReport]]) -> Iterator[Risk]:
    if owners and not any(node.line.primary for node in seen.nodes):
        text = (
            "losing a host loses the data of its primaries: none has a replica "
            f"(for each, run {_ADD} {seen.asked} --replica-of PRIMARY)"
        )
        yield Risk("host-shard", text, _places(owners))
    used: set[str] = set()
    for owner in owners:
        copies = [owner, *heirs[owner.line.id]]
        if len(copies) > 1 and all(node.host == owner.host for node in copies):
            text = (
                f"losing the host {owner.host} takes {owner.address} and every replica that could replace it: "
                f"{', '.join(_places(copies[1:]))} ({_separation(seen, copies, owners, used)})"
            )
            yield Risk("host-shard", text, _places(copies))


def _separation(seen: Survey, copies: Sequence[NodeReport], owners: Sequence[NodeReport], used: set[str]) -> str:
    """How a shard gets a copy on another host: a spare, an exchange of replicas, or a new node. ``used`` collects the
    ids of the nodes that earlier advice has given a role."""
    owner, own = copies[0], copies[-1]
    if own.line.id in used:
        return "the exchange of replicas above repairs this too"
    replicate = f"shardkv-admin replicate {seen.asked}"
    elsewhere = {node.line.id: node for node in owners if node.host != owner.host}
    free = [node for node in seen.nodes if node.host != owner.host and not node.failure and node.line.id not in used]
    for node in free:
        if node.line.is_primary and not node.line.slots and not node.votes:
            used.add(node.line.id)
            return f"run {replicate} {node.address} {owner.address}"
    for node in free:
        other = elsewhere.get(node.line.primary or "")
        if other is not None and not _never_elected(node, other):
            used.update((node.line.id, own.line.id))
            return f"run {replicate} {node.address} {owner.address}, and then {replicate} {own.address} {other.address}"
    return f"on another host, run {_ADD} {seen.asked} --replica-of {owner.address}"
