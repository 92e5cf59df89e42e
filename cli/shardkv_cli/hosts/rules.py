"""The planner's rules for a cluster whose hosts come or go. No I/O.

A keeper works with spares alone, and moves few slots at a time. These rules also move replicas between shards, and end
in the layout that ``create-cluster`` gives the nodes that stay. The first rule that finds something to do decides:

1. Shards beyond the number wanted give their slots away, which frees their nodes.
2. Every shard gets its copies, apart from each other: first the shards that have lost one.
3. Nodes that are left over become further replicas.
4. The slots are spread over the shards.
5. The votes are spread over the hosts.
6. Primaries that leave hand over, and the primaries are spread over the hosts.
7. Nodes that leave are forgotten. Until then they keep their data, although no rule counts them as copies.

Each step depends only on the cluster's state and the goal, so an interrupted plan goes on as it would have.
"""

from collections import Counter
from collections.abc import Iterable, Sequence
from statistics import median_high

from shardkv.cluster.clients.front import FRONT_SLOT
from shardkv.cluster.voters.records import VOTERS_MAX

from ..keeping.model import Attach, ClusterModel, Forget, HandOver, Member, MoveSlots, SetVoters, Step
from ..keeping.planner import Goal, Rule
from ..planning.placement import (
    Improvement,
    improvements,
    most_shards,
    most_shards_apart,
    next_failover,
    overlap,
    spreading_failovers,
)
from ..planning.plan import FEWEST_PRIMARIES, FEWEST_VOTERS, PlanError, choose_voters


def rules_for(*, moves_slots: bool, can_vote: bool) -> list[Rule]:
    """The rules in their order. ``can_vote``: all nodes can have a list of voters."""
    optional = [_spread_slots] * moves_slots + [_spread_votes] * can_vote
    return [_drain, _place_copies, _place_left_overs, *optional, _hand_over, _spread_primaries, _forget]


def usual_replicas(sizes: Sequence[int]) -> int:
    """How many replicas each shard is meant to have, from the numbers of nodes in the shards."""
    smallest = min(sizes)
    if sum(sizes) < smallest * (len(sizes) + 1):  # The further nodes were too few for another shard.
        return smallest - 1
    return max(1, median_high(sizes) - 1)


def goal_for(model: ClusterModel, replicas: int, *, grows: bool = False, shrinks: bool = False) -> Goal:
    """The shards that the staying nodes can hold. Raises PlanError if too few hosts or nodes would be left."""
    nodes, copies, shards = data_nodes(model), replicas + 1, len(model.owners)
    if grows:  # Only a node that is no replica can begin a shard.
        possible = min(most_shards_apart(nodes, copies), sum(node.primary is None for node in nodes))
        return Goal(max(shards, possible), replicas)
    holders = [member for member in model.members if member.slots or member.primary or member.gone]
    voting = len(_hosts(_staying(model.members)))
    if shrinks and voting < min(FEWEST_VOTERS, len(_hosts(model.members))):
        raise PlanError(
            f"{voting} host(s) would be left, and a failover needs {FEWEST_VOTERS}: replace the host instead, with "
            "add-host --replace"
        )
    if shrinks and (len(_hosts(nodes)) < min(copies, len(_hosts(holders))) or not most_shards(nodes, copies)):
        raise PlanError(
            f"{len(_hosts(nodes))} host(s) with data would be left for the {copies} copies of a shard: add a host "
            "first, or accept fewer copies with --replicas"
        )
    return Goal(min(shards, most_shards(nodes, copies)) if shrinks else shards, replicas)


def data_nodes(model: ClusterModel) -> list[Member]:
    """The nodes that stay, except for witnesses."""
    witnesses = _witnesses(model)
    return [member for member in _staying(model.members) if member not in witnesses]


def copies_of(model: ClusterModel, primary: Member) -> list[Member]:
    """The nodes of a shard that stay, with the primary first if it does."""
    return _staying([primary]) + _staying(model.replicas_of(primary))


def _staying(members: Iterable[Member]) -> list[Member]:
    return _by_address(member for member in members if not member.gone and not member.leaving)


def _by_address(members: Iterable[Member]) -> list[Member]:
    """An order that holds before and after new nodes get their ids."""
    return sorted(members, key=lambda member: member.address)


def _hosts(members: Iterable[Member]) -> set[str]:
    return {member.host for member in members}


def _witnesses(model: ClusterModel) -> list[Member]:
    """The voters on hosts without data."""
    busy = _hosts([*model.empty_primaries, *(member for member in model.members if member.slots or member.primary)])
    return [member for member in model.members if member.votes and member.host not in busy]


def _primaries(model: ClusterModel, wants: Goal) -> list[Member]:
    """The primaries of the wanted shards. New shards that have no replica yet are represented by a spare."""

    def value(owner: Member) -> tuple[int, bool, bool]:
        return min(len(copies_of(model, owner)), wants.replicas + 1), FRONT_SLOT in owner.slots, not owner.leaving

    chosen = sorted(_by_address(model.owners), key=value, reverse=True) + _staying(model.empty_primaries)
    spares = [node for node in data_nodes(model) if node.primary is None and node not in chosen]
    while spares and len(chosen) < wants.shards:
        chosen.append(min(spares, key=lambda spare: overlap(spare, chosen)))
        spares.remove(chosen[-1])
    return _by_address(chosen[: wants.shards])


def _unused(model: ClusterModel, primaries: Sequence[Member]) -> list[Member]:
    """The nodes that can join any shard at once: they belong to none of these, and no node replicates them."""
    ids, followed = {primary.id for primary in primaries}, {node.primary for node in _staying(model.members)}
    return [node for node in data_nodes(model) if (node.primary or node.id) not in ids and node.id not in followed]


def _excess_slots(model: ClusterModel, wants: Goal) -> dict[Member, int]:
    """How many slots the primary of each wanted shard has beyond its share; negative if it lacks some."""
    primaries = sorted(_primaries(model, wants), key=lambda primary: -len(primary.slots))
    share, rest = divmod(sum(len(owner.slots) for owner in model.owners), len(primaries))
    return {primary: len(primary.slots) - share - (at < rest) for at, primary in enumerate(primaries)}


def _move(count: int, giver: Member, taker: Member, why: str) -> Step:
    """The front's slot goes last, because moving it disconnects the clients of the endpoint ports."""
    slots = sorted(giver.slots, key=lambda slot: (slot == FRONT_SLOT, slot))
    return MoveSlots(tuple(slots[:count]), giver, taker, why, follows=False)


# The rules ----------------------------------------------------------------------------------------------------------


def _drain(model: ClusterModel, wants: Goal) -> Step | None:
    """The nodes of an emptied shard wait for the later rules. Those of Redis replicate the last target instead.
    That is the shard with most copies, so that they are surplus there, and free to go elsewhere."""
    excess = _excess_slots(model, wants)
    if not (givers := [owner for owner in _by_address(model.owners) if owner not in excess]):
        return None
    last = max(_by_address(excess), key=lambda taker: len(copies_of(model, taker)))
    giver, kept_for_last = givers[0], max(1, -excess[last] // len(givers))
    why = f"the nodes that stay can hold {wants.shards} shard(s)"
    for taker in excess:
        if taker is not last and (count := min(-excess[taker], len(giver.slots) - kept_for_last)) > 0:
            return _move(count, giver, taker, why)
    return _move(len(giver.slots), giver, last, why)


def _place_copies(model: ClusterModel, wants: Goal) -> Step | None:
    primaries = _primaries(model, wants)
    shards = [copies_of(model, primary) for primary in primaries]
    unused = _unused(model, primaries)
    ids = {primary.id for primary in primaries}
    endangered = {owner.id for owner in model.owners if len(model.replicas_of(owner)) < wants.replicas}
    fixed = {primary.id for primary in primaries if not primary.slots}  # without slots there is no failover

    def moved(way: Improvement[Member]) -> set[str]:
        return {way.node.id, (way.frees or way.node).id}

    def rank(way: Improvement[Member]) -> tuple[int, ...]:
        change = way.change
        restores = primaries[way.helps].id in endangered and change.missing < 0 and change.host <= 0
        cost = way.frees is not None, len(shards[way.helps]), len(moved(way) & ids), way.node in unused
        return not restores, change.host, change.zone, *cost

    ways = (way for way in improvements(shards, unused, wants.replicas + 1) if not moved(way) & fixed)
    if (best := min(ways, key=rank, default=None)) is None:
        return None
    helped = primaries[best.helps]
    if best.node.slots:
        return HandOver(_successors(model, best.node)[0], best.node, f"that frees a node for {helped.address}")
    if best.frees is not None:
        why = f"that frees a node for {helped.address}"
    elif best.change.missing:
        why = "the shard needs a copy" if helped.slots else "they form a new shard"
    else:
        why = "copies of the shard share a host or a zone"
    return Attach(best.node, primaries[best.joins], why)


def _place_left_overs(model: ClusterModel, wants: Goal) -> Step | None:
    primaries = _primaries(model, wants)
    shards, unused = {primary: copies_of(model, primary) for primary in primaries}, _unused(model, primaries)
    smallest, largest = min(map(len, shards.values())), max(shards.values(), key=len)
    nodes = [node for node in unused if node.primary]
    # Spares stay spares if they are enough for a shard, or if one of them is to replace a witness.
    staying, copies = data_nodes(model), wants.replicas + 1
    lack_zones = most_shards_apart(staying, copies) <= len(primaries) < most_shards(staying, copies)
    if (len(unused) < copies or lack_zones) and not any(witness.leaving for witness in _witnesses(model)):
        nodes = unused
    if len(largest) > max(smallest, wants.replicas) + 1:
        overlaps = {node: overlap(node, largest) for node in largest if node.primary}
        nodes += [node for node in overlaps if overlaps[node] == max(overlaps.values())]
    if not nodes:
        return None
    node, primary = min(
        ((node, primary) for node in nodes for primary in primaries if len(shards[primary]) == smallest),
        key=lambda pair: (overlap(pair[0], shards[pair[1]]), -len(model.replicas_of(pair[1]))),
    )
    return Attach(node, primary, "it is left over")


def _spread_slots(model: ClusterModel, wants: Goal) -> Step | None:
    excess = _excess_slots(model, wants)
    giver, taker = max(excess, key=lambda primary: excess[primary]), min(excess, key=lambda primary: excess[primary])
    count = min(excess[giver], -excess[taker])
    return _move(count, giver, taker, "each shard gets its share") if count else None


def _spread_votes(model: ClusterModel, wants: Goal) -> Step | None:
    nodes, present = _staying(model.members), {member.id for member in model.members if member.votes}
    is_useful = len(_hosts(nodes)) >= FEWEST_VOTERS or wants.shards < FEWEST_PRIMARIES
    if not present and not (is_useful and len(nodes) >= FEWEST_VOTERS and len(model.owners) <= VOTERS_MAX):
        return None
    spares = model.spares
    voters = choose_voters(sorted(nodes, key=lambda node: (not node.votes, node in spares)))
    if {voter.id for voter in voters} == present:
        return None
    return SetVoters(tuple(_by_address(voters)), "the votes are spread over the hosts")


def _successors(model: ClusterModel, owner: Member) -> list[Member]:
    """The replicas that stay, the best successor first."""
    counts = Counter(other.host for other in model.owners)
    return sorted(_staying(model.replicas_of(owner)), key=lambda replica: (not replica.electable, counts[replica.host]))


def _electable_shards(model: ClusterModel) -> list[list[Member]]:
    """Each primary, or its best successor if it leaves, followed by the replicas that may be promoted."""
    shards = (_staying([owner]) + _successors(model, owner) for owner in _by_address(model.owners))
    return [[shard[0], *(replica for replica in shard[1:] if replica.electable)] for shard in shards if shard]


def _hand_over(model: ClusterModel, wants: Goal) -> Step | None:
    for owner in _by_address(model.owners):
        if owner.leaving and (successors := _successors(model, owner)):
            better = {old: new for new, old in spreading_failovers(_electable_shards(model))}
            return HandOver(better.get(successors[0], successors[0]), owner, "its host leaves")
    return None


def _spread_primaries(model: ClusterModel, wants: Goal) -> Step | None:
    if (failover := next_failover(_electable_shards(model))) is None:
        return None
    shard, replica = failover
    return HandOver(replica, shard[0], "the primaries are spread over the hosts")


def _forget(model: ClusterModel, wants: Goal) -> Step | None:
    is_complete = all(len(copies_of(model, owner)) > wants.replicas for owner in model.owners)
    # Replicas come first, because no node can forget its own primary.
    for node in sorted(model.members, key=lambda node: (node.primary is None, not node.gone, node.address)):
        if node.gone and not node.slots and (node.leaving or (is_complete and not node.may_run)):
            return Forget(node, "it has failed, and must not start again with its files")
        if node.leaving and not node.slots:
            return Forget(node, "its host leaves")
    return None
