"""Which single failure would stop a cluster or lose its data, and which failover cannot succeed. No I/O.

A failure takes one host or one zone (``placement.py``). If all nodes are on one host or in one zone, they fail together
whatever their roles, so nothing is said about it.
"""

from collections.abc import Iterator, Sequence
from functools import partial
from typing import Final, NamedTuple

from ..planning.placement import overlap
from ..planning.plan import FEWEST_VOTERS
from ..planning.voters import best_voters
from ..shell_commands import admin_command, redis_cli_command
from ..survey.reports import AnsweringNode, NodeReport, Survey, voters_of

KINDS: Final = frozenset({"ineligible", "host-votes", "host-nodes", "host-shard", "host-replicas"})


class Risk(NamedTuple):
    """A weakness, with its repair in the text. ``nodes`` are the addresses of those that it is about."""

    kind: str
    text: str
    nodes: tuple[str, ...]


class Obstacle(NamedTuple):
    """Why a replica cannot take over. A ``passing`` one usually ends by itself."""

    text: str
    passing: bool = False


class _Domain(NamedTuple):
    """A host or a zone, with the ids of the nodes that are lost with it."""

    kind: str
    name: str
    ids: frozenset[str]

    def __str__(self) -> str:
        return f"the {self.kind} {self.name}"

    @property
    def preposition(self) -> str:
        return "on" if self.kind == "host" else "in"

    def among(self, nodes: Sequence[NodeReport]) -> list[NodeReport]:
        return [node for node in nodes if node.line.id in self.ids]

    def has_half_of(self, nodes: Sequence[NodeReport]) -> bool:
        return 2 * len(self.among(nodes)) >= len(nodes)


def risks(seen: Survey) -> Iterator[Risk]:
    """The replicas that would not be elected, and the hosts and zones that the cluster cannot lose."""
    for owner, *replicas in seen.live_shards():
        for replica in replicas:
            if reason := _never_elected(replica, owner):
                text = f"{replica.address} would not replace {owner.address}: {reason}"
                yield Risk("ineligible", text, _places([replica]))
    if domains := _domains(seen):
        yield from _crowded_voters(seen, domains)
        yield from _crowded_nodes(seen, domains)
        yield from _crowded_shards(seen, domains)
        yield from _too_few_replicas(seen, domains)


def electable_shards(seen: Survey) -> list[list[AnsweringNode]]:
    """Each live primary, followed by the replicas that would stand for election."""
    return [
        [owner, *(replica for replica in replicas if not _never_elected(replica, owner))]
        for owner, *replicas in seen.live_shards()
    ]


def _add_node(seen: Survey, *options: object) -> str:
    return admin_command("add-node", "NEW_HOST:PORT", seen.asked, *options)


def _places(nodes: Sequence[NodeReport]) -> tuple[str, ...]:
    return tuple(str(node.address) for node in nodes)


# Replicas -----------------------------------------------------------------------------------------------------------


def _never_elected(replica: AnsweringNode, primary: NodeReport) -> str:
    """Why a replica would never stand for election. One that has yet to catch up is a finding of its own."""
    if "nofailover" in replica.line.flags:
        return f"it has cluster-replica-no-failover ({_setting(replica, 'cluster-replica-no-failover no')})"
    outside = _outside_the_set(replica, primary)
    return outside.text if outside is not None and not outside.passing else ""


def is_catching_up(replica: AnsweringNode, primary: AnsweringNode) -> bool:
    """Whether a replica has yet to join the in-sync set of ``durability quorum``. A standby has caught up."""
    outside = not (replica.is_in_sync_with(primary) or replica.standby)
    return replica.quorum and primary.quorum and bool(primary.line.slots) and outside


def _outside_the_set(replica: AnsweringNode, primary: NodeReport) -> Obstacle | None:
    if primary.failure is not None or not primary.quorum or replica.is_in_sync_with(primary):
        return None
    if not replica.quorum:
        repair = f"run {admin_command('config', primary.address, 'set', 'durability', 'quorum')}"
        return Obstacle(f"it lacks its primary's durability quorum, so it never joins the in-sync set ({repair})")
    if primary.durability != "agreed":
        return None  # the primary does not know its set
    return Obstacle("it is not in the in-sync set (if that lasts, see its log and its lag)", passing=True)


def _setting(node: NodeReport, setting: str) -> str:
    return f"run {redis_cli_command(node.address, 'CONFIG', 'SET', *setting.split())}, and change its file too"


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
    suspected = {line.id for line in replica.view or () if line.is_failing}
    cut = {line.id for line in replica.view or () if not line.connected}
    down = [node for node in seen.nodes if node.failure is not None and node.line.id in suspected | cut]
    voters = voters_of(seen)
    lost = [node for node in voters if node in down]
    if 2 * len(lost) >= len(voters):
        return Obstacle(
            f"an election needs {len(voters) // 2 + 1} of {len(voters)} voters, and these are down: "
            f"{', '.join(_places(lost))}. Start them, or if they are lost for good, use --takeover"
        )
    if replica.outside_set and (force or primary in down) and not (replica.may_be_forced and primary in down):
        first = "Start its primary" if primary in down else "Leave out --force"
        return Obstacle(
            f"it is not in the in-sync set, so it would get no votes. {first}, or promote a replica of the set. "
            "--takeover skips the election, and loses the acknowledged writes that this replica lacks"
        )
    if primary in down and not force:
        return Obstacle(f"its primary {primary.address} is down. Use --force, which loses the writes that it lacks")
    if not replica.linked and not force:
        reason = "it is still copying its primary's data" if replica.copying else "it has no link to its primary"
        return Obstacle(f"{reason} (see its log)", passing=True)
    # A primary admits a standby that asks to take over. With --force it is not asked.
    return None if replica.standby and not force else _outside_the_set(replica, primary)


# Hosts and zones ----------------------------------------------------------------------------------------------------


def _domains(seen: Survey) -> list[_Domain]:
    """The hosts and then the zones, without one that has all nodes, and without a zone that is just one host."""
    members = [node for node in seen.nodes if node.line.joined]
    groups: dict[tuple[str, str], set[str]] = {}
    for node in members:
        groups.setdefault(("host", node.host), set()).add(node.line.id)
    if len({node.zone for node in members if node.failure is None}) > 1:  # the zone of a silent node is unknown
        for node in members:
            groups.setdefault(("zone", node.zone), set()).add(node.line.id)
    found: dict[frozenset[str], _Domain] = {}
    for (kind, name), ids in groups.items():
        if name and len(ids) < len(members):
            found.setdefault(frozenset(ids), _Domain(kind, name, frozenset(ids)))
    return list(found.values())


def _crowded_voters(seen: Survey, domains: Sequence[_Domain]) -> Iterator[Risk]:
    voters = voters_of(seen)
    if len(voters) < FEWEST_VOTERS or not any(node.line.primary for node in seen.nodes):
        return  # no failover is possible on any hosts, which other findings say
    for domain in (domain for domain in domains if domain.has_half_of(voters)):
        repair = f"run {admin_command('voters', seen.asked, '--auto')}"
        if len({getattr(node, domain.kind) for node in seen.nodes if node.line.joined}) < FEWEST_VOTERS:
            repair = f"add a node {domain.preposition} a third {domain.kind} with {_add_node(seen)}, and then {repair}"
        elif any(other.has_half_of(best_voters(seen)) for other in domains if other.kind == domain.kind):
            repair = f"start the nodes that are down, and then {repair}"
        nodes = domain.among(voters)
        text = f"losing {domain} stops the cluster: it has {len(nodes)} of {len(voters)} votes ({repair})"
        yield Risk("host-votes", text, _places(nodes))


def _crowded_nodes(seen: Survey, domains: Sequence[_Domain]) -> Iterator[Risk]:
    """Quorum durability needs a majority of all nodes, unless the voters alone record the in-sync sets."""
    members = [node for node in seen.nodes if node.line.joined]
    if any(node.needs_most_nodes and node.line.slots for node in seen.answering):
        for domain in (domain for domain in domains if 2 * len(domain.ids) >= len(members)):
            nodes = domain.among(members)
            text = (
                f"losing {domain} stops the cluster: it has {len(nodes)} of {len(members)} nodes, and durability "
                f"quorum needs most of them (add {2 * len(nodes) + 1 - len(members)} {domain.preposition} other "
                f"{domain.kind}s with {_add_node(seen)})"
            )
            yield Risk("host-nodes", text, _places(nodes))


def _too_few_replicas(seen: Survey, domains: Sequence[_Domain]) -> Iterator[Risk]:
    """The shards that would survive a failure, but with fewer replicas than ``min-replicas-to-write``."""
    for shard in seen.live_shards():
        owner = shard[0]
        left = {
            domain: len(shard) - len(lost) - 1
            for domain in domains
            if owner.min_replicas and (lost := domain.among(shard))
        }
        if vital := [str(domain) for domain, replicas in left.items() if 0 <= replicas < owner.min_replicas]:
            text = (
                f"losing {' or '.join(vital)} stops the writes of {owner.address}'s shard, because "
                f"min-replicas-to-write is {owner.min_replicas} (lower that, or add a replica elsewhere with "
                f"{_add_node(seen, '--replica-of', owner.address)})"
            )
            yield Risk("host-replicas", text, _places(shard))


def _crowded_shards(seen: Survey, domains: Sequence[_Domain]) -> Iterator[Risk]:
    shards = electable_shards(seen)
    owners = [shard[0] for shard in shards]
    if owners and not any(node.line.primary for node in seen.nodes):
        text = (
            "losing a host loses the data of its primaries: none has a replica "
            f"(for each, run {_add_node(seen, '--replica-of', 'PRIMARY')})"
        )
        yield Risk("host-shard", text, _places(owners))
    used: set[str] = set()
    for copies in (shard for shard in shards if len(shard) > 1):
        ids = {node.line.id for node in copies}
        if domain := next((domain for domain in domains if ids <= domain.ids), None):
            text = (
                f"losing {domain} takes {copies[0].address} and every replica that could replace it: "
                f"{', '.join(_places(copies[1:]))} ({_separation(seen, domain, copies, owners, used)})"
            )
            yield Risk("host-shard", text, _places(copies))


def _separation(
    seen: Survey, domain: _Domain, copies: Sequence[NodeReport], owners: Sequence[NodeReport], used: set[str]
) -> str:
    """How a shard gets a copy outside a domain: a spare, an exchange of replicas, or a new node. ``used`` collects the
    ids of the nodes that earlier advice has given a role."""
    owner, own = copies[0], copies[-1]
    if own.line.id in used:
        return "the exchange of replicas above repairs this too"
    replicate = partial(admin_command, "replicate", seen.asked)
    elsewhere = {node.line.id: node for node in owners if node.line.id not in domain.ids}
    free = [node for node in seen.answering if node.line.id not in domain.ids and node.line.id not in used]
    free.sort(key=lambda node: overlap(node, copies))
    for node in free:
        if node.line.is_primary and not node.line.slots and not node.votes:
            used.add(node.line.id)
            return f"run {replicate(node.address, owner.address)}"
    for node in free:
        other = elsewhere.get(node.line.primary or "")
        if other is not None and not _never_elected(node, other):
            used.update((node.line.id, own.line.id))
            return f"run {replicate(node.address, owner.address)}, and then {replicate(own.address, other.address)}"
    return f"{domain.preposition} another {domain.kind}, run {_add_node(seen, '--replica-of', owner.address)}"
