"""Chooses the keeper's next step, as a pure function of the cluster's state and the goal.

The rules, in their order; the first that finds something to do decides:

1. A node that was reset is brought back, because the cluster may need its vote. Nothing else is done while the cluster
   is not known to be stable.
2. A shard with too few replicas gets a spare, preferably on a host and in a zone that the shard does not use yet.
3. A node that is gone for good is forgotten, once all shards have their replicas without it.
4. No host has two primaries more than another, as long as a replica or a spare can change that.
5. A shard with replicas beyond the number wanted releases one.
6. A shard does not have two nodes on one host or in one zone, as long as a spare exists elsewhere: the spare is
   attached first, then rule 5 releases a replica.
7. While there are fewer shards than wanted, and spares for one with its replicas, a spare gets these replicas and
   then slots.
8. Slots go from primaries with too much load or memory to those with little.

Each rule decreases a quantity that no later rule increases, so the process terminates. No rule removes a copy before it
is redundant. ``add-host`` and ``remove-host`` plan here too, with the rules of ``host_rules.py`` in place of 2 to 8.
"""

from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace

from ..cluster.migration.atomic import GROUP
from ..planning.placement import overlap, uneven_primaries
from .balancing import Shift, first_share, shift
from .model import Attach, ClusterModel, Forget, HandOver, Join, Member, MoveSlots, Rejoin, Release, Step

#: The most steps in a displayed plan.
LONGEST_PLAN = 1000


@dataclass(frozen=True, slots=True)
class Goal:
    """The desired state. ``tolerance``: how far a primary may be above its share; ``slots``: how many may move in one
    step."""

    shards: int
    replicas: int
    tolerance: float = 0.2
    slots: int = GROUP


@dataclass(frozen=True, slots=True)
class Idle:
    """No step is taken; ``why`` is empty if the cluster is healthy."""

    why: str = ""


type Rule = Callable[[ClusterModel, Goal], Step | Idle | None]


def next_step(model: ClusterModel, wants: Goal, rules: Sequence[Rule] = ()) -> Step | Idle:
    """The next step to take, by the keeper's rules unless others are given."""
    if model.returning:
        return _bring_back(model, wants)
    if model.doubts:
        return Idle(model.doubts[0])
    for member in model.members:
        if member.gone and member.slots:
            return Idle(f"{member.address} is down and has the only copy of its {len(member.slots)} slots")
    for place in model.strangers:
        return Join(place, "it was started for this cluster")
    for rule in rules or (_repair, _forget, _spread_primaries, _release_surplus, _spread_replicas, _grow, _rebalance):
        step = rule(model, wants)
        if step is not None:
            return step
    return Idle(_missing_spares(model, wants))


def plan(model: ClusterModel, wants: Goal, rules: Sequence[Rule] = ()) -> tuple[tuple[Step, ...], Idle]:
    """All steps from this state, assuming no other changes, and the reason for stopping."""
    steps: list[Step] = []
    while len(steps) < LONGEST_PLAN:
        step = next_step(model, wants, rules)
        if isinstance(step, Idle):
            return tuple(steps), step
        steps.append(step)
        model = step.after(model)
    return tuple(steps), Idle("more steps would follow")


def _shard(model: ClusterModel, owner: Member) -> list[Member]:
    return [owner, *model.replicas_of(owner)]


def _bring_back(model: ClusterModel, wants: Goal) -> Step:
    node = next(member for member in model.members if member.id == min(model.returning))
    short = [owner for owner in model.owners if not owner.gone and len(model.replicas_of(owner)) < wants.replicas]
    primary = min(
        short, key=lambda owner: (len(model.replicas_of(owner)), overlap(node, _shard(model, owner))), default=None
    )
    return Rejoin(node, primary, "it got CLUSTER RESET, and the other nodes still list it")


def _repair(model: ClusterModel, wants: Goal) -> Step | None:
    spares = model.spares
    if not spares or not model.owners:
        return None
    count, _, owner = min((len(model.replicas_of(owner)), owner.id, owner) for owner in model.owners)
    if count >= wants.replicas:
        return None
    return Attach(_best(model, owner, spares), owner, f"it has {count} of {wants.replicas} replica(s)")


def _best(model: ClusterModel, owner: Member, spares: Sequence[Member]) -> Member:
    """The spare that overlaps least with the shard, preferring hosts with more spares."""
    shard = _shard(model, owner)
    hosts = Counter(spare.host for spare in spares)
    return min(spares, key=lambda spare: (overlap(spare, shard), -hosts[spare.host], spare.id))


def _forget(model: ClusterModel, wants: Goal) -> Step | None:
    # While replicas are missing, keep failed nodes in case they return.
    if all(len(model.replicas_of(owner)) >= wants.replicas for owner in model.owners):
        gone = [member for member in model.members if member.gone and not member.may_run]
        if gone:
            return Forget(
                min(gone, key=lambda member: member.id), "it has been down for too long and has been replaced"
            )
    return None


def _spread_primaries(model: ClusterModel, wants: Goal) -> Step | None:
    counts = Counter(owner.host for owner in model.owners)
    shards = [_shard(model, owner) for owner in model.owners]
    for host, crowded in uneven_primaries(shards, (member.host for member in model.members if not member.gone)):
        for owner, *replicas in crowded:
            why = f"{owner.host} has {counts[owner.host]} primaries and {host} has {counts[host]}"
            for replica in replicas:
                if replica.host == host:
                    return HandOver(replica, owner, why)
        if wants.replicas:
            for spare in model.spares:
                if spare.host == host:
                    return Attach(spare, crowded[0][0], why)
    return None


def _release_surplus(model: ClusterModel, wants: Goal) -> Step | None:
    for owner in model.owners:
        replicas = model.replicas_of(owner)
        # A goal of zero replicas does not remove the last one.
        if len(replicas) > max(wants.replicas, 1):
            shard = _shard(model, owner)
            worst = max(replicas, key=lambda replica: (overlap(replica, shard), not replica.votes, replica.id))
            return Release(worst, owner, f"{owner.address} has {len(replicas)} replicas, and needs {wants.replicas}")
    return None


def _spread_replicas(model: ClusterModel, wants: Goal) -> Step | None:
    if not model.spares:
        return None
    for owner in model.owners:
        shard = _shard(model, owner)
        if len(shard) - 1 != wants.replicas or not wants.replicas:
            continue
        worst = max(shard[1:], key=lambda replica: (overlap(replica, shard), replica.id))
        spare = _best(model, owner, model.spares)
        staying = [member for member in shard if member is not worst]
        if overlap(spare, staying) < (shared := overlap(worst, staying)):
            where = f"on {worst.host}" if shared.host else f"in the zone {worst.zone}"
            return Attach(spare, owner, f"several nodes of its shard are {where}")
    return None


def _grow(model: ClusterModel, wants: Goal) -> Step | Idle | None:
    owners, spares = model.owners, model.spares
    if not owners or len(owners) >= wants.shards or not (candidates := model.empty_primaries or spares):
        return None
    counts = Counter(owner.host for owner in owners)
    newcomer = min(candidates, key=lambda member: (counts[member.host], member.id))
    others, missing = (
        [spare for spare in spares if spare is not newcomer],
        wants.replicas - len(model.replicas_of(newcomer)),
    )
    if len(others) < missing or (found := first_share(owners, newcomer, model.costs or {})) is None:
        return None
    why = f"there are {len(owners)} of {wants.shards} shards"
    return Attach(_best(model, newcomer, others), newcomer, why) if missing > 0 else _move(found, why, wants)


def _rebalance(model: ClusterModel, wants: Goal) -> Step | Idle | None:
    found = None if model.costs is None else shift(model.owners, model.costs, wants.tolerance)
    return (
        None
        if found is None
        else _move(found, f"{found.source.address} carries more {found.what} than {found.target.address}", wants)
    )


def _move(found: Shift, why: str, wants: Goal) -> Step | Idle:
    if wants.slots < 1:
        return Idle(f"{why}; the limit of slots per minute is reached")
    return MoveSlots(found.slots[: wants.slots], found.source, found.target, why)


def _missing_spares(model: ClusterModel, wants: Goal) -> str:
    """What cannot be done because spares are missing."""
    for owner in model.owners:
        count = len(model.replicas_of(owner))
        if count < wants.replicas:
            return f"{owner.address} has {count} of {wants.replicas} replica(s), and there is no spare"
    owners = len(model.owners)
    if owners < wants.shards:
        return f"there are {owners} of {wants.shards} shards, and too few spares for another one"
    return ""


def tightened(wants: Goal) -> Goal:
    """The goal with a tighter tolerance, used during rebalancing so that it does not start again soon."""
    return replace(wants, tolerance=wants.tolerance / 2)
