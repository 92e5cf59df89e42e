"""Chooses the keeper's next step, as a pure function of the cluster's state and the goal.

The rules, in their order; the first that finds something to do decides:

1. While the cluster is not known to be stable, nothing is done.
2. A shard with too few replicas gets a spare, preferably on a host that the shard does not use yet.
3. A node that is gone for good is forgotten, once all shards have their replicas without it.
4. No host has two primaries more than another, as long as a replica or a spare can change that.
5. A shard with replicas beyond the number wanted releases one.
6. A shard does not have two nodes on one host, as long as a spare exists elsewhere: the spare is attached first, then
   rule 5 releases a replica.
7. While there are fewer shards than wanted, and spares for one with its replicas, a spare gets slots.
8. Slots go from primaries with too much load or memory to those with little.

Each rule decreases a quantity that no later rule increases, so the process terminates. No rule removes a copy before it
is redundant.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, replace

from ..cluster.atomic_moves import GROUP
from .balancing import Shift, first_share, shift
from .model import Attach, ClusterModel, Forget, HandOver, Join, Member, MoveSlots, Release, Step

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


def next_step(picture: ClusterModel, wants: Goal) -> Step | Idle:
    """The next step to take."""
    if picture.doubts:
        return Idle(picture.doubts[0])
    for member in picture.members:
        if member.gone and member.slots:
            return Idle(f"{member.address} is down and has the only copy of its {len(member.slots)} slots")
    for place in picture.strangers:
        return Join(place, "it was started for this cluster")
    for rule in (_repair, _forget, _spread_primaries, _release_surplus, _spread_replicas, _grow, _rebalance):
        step = rule(picture, wants)
        if step is not None:
            return step
    return Idle(_missing_spares(picture, wants))


def plan(picture: ClusterModel, wants: Goal) -> tuple[tuple[Step, ...], Idle]:
    """All steps from this state, assuming no other changes, and the reason for stopping."""
    steps: list[Step] = []
    while len(steps) < LONGEST_PLAN:
        step = next_step(picture, wants)
        if isinstance(step, Idle):
            return tuple(steps), step
        steps.append(step)
        picture = step.after(picture)
    return tuple(steps), Idle("more steps would follow")


def _nodes_on_host(host: str, shard: Sequence[Member], but: Member | None = None) -> int:
    """How many nodes of a shard are on a host."""
    return sum(member.host == host for member in shard if member is not but)


def _shard(picture: ClusterModel, owner: Member) -> list[Member]:
    return [owner, *picture.replicas_of(owner)]


def _repair(picture: ClusterModel, wants: Goal) -> Step | None:
    spares = picture.spares
    if not spares or not picture.owners:
        return None
    count, _, owner = min((len(picture.replicas_of(owner)), owner.id, owner) for owner in picture.owners)
    if count >= wants.replicas:
        return None
    return Attach(_best(picture, owner, spares), owner, f"it has {count} of {wants.replicas} replica(s)")


def _best(picture: ClusterModel, owner: Member, spares: Sequence[Member]) -> Member:
    """The spare on the host least used by the shard, preferring hosts with more spares."""
    shard = _shard(picture, owner)
    hosts = Counter(spare.host for spare in spares)
    return min(spares, key=lambda spare: (_nodes_on_host(spare.host, shard), -hosts[spare.host], spare.id))


def _forget(picture: ClusterModel, wants: Goal) -> Step | None:
    # While replicas are missing, keep failed nodes in case they return.
    if all(len(picture.replicas_of(owner)) >= wants.replicas for owner in picture.owners):
        gone = [member for member in picture.members if member.gone]
        if gone:
            return Forget(
                min(gone, key=lambda member: member.id), "it has been down for too long and has been replaced"
            )
    return None


def _spread_primaries(picture: ClusterModel, wants: Goal) -> Step | None:
    counts = Counter({member.host: 0 for member in picture.members if not member.gone})
    counts.update(owner.host for owner in picture.owners)
    for host in sorted(counts, key=lambda host: (counts[host], host)):
        crowded = [owner for owner in picture.owners if counts[owner.host] >= counts[host] + 2]
        crowded.sort(key=lambda owner: (-counts[owner.host], owner.id))
        for owner in crowded:
            why = f"{owner.host} has {counts[owner.host]} primaries and {host} has {counts[host]}"
            for replica in picture.replicas_of(owner):
                if replica.host == host:
                    return HandOver(replica, owner, why)
        if crowded and wants.replicas:
            for spare in picture.spares:
                if spare.host == host:
                    return Attach(spare, crowded[0], why)
    return None


def _release_surplus(picture: ClusterModel, wants: Goal) -> Step | None:
    for owner in picture.owners:
        replicas = picture.replicas_of(owner)
        # A goal of zero replicas does not remove the last one.
        if len(replicas) > max(wants.replicas, 1):
            shard = _shard(picture, owner)
            worst = max(replicas, key=lambda replica: (_nodes_on_host(replica.host, shard), replica.id))
            return Release(worst, owner, f"{owner.address} has {len(replicas)} replicas, and needs {wants.replicas}")
    return None


def _spread_replicas(picture: ClusterModel, wants: Goal) -> Step | None:
    if not picture.spares:
        return None
    for owner in picture.owners:
        shard = _shard(picture, owner)
        if len(shard) - 1 != wants.replicas or not wants.replicas:
            continue
        worst = max(shard[1:], key=lambda replica: (_nodes_on_host(replica.host, shard), replica.id))
        spare = _best(picture, owner, picture.spares)
        if _nodes_on_host(spare.host, shard, worst) < _nodes_on_host(worst.host, shard, worst):
            return Attach(spare, owner, f"several nodes of its shard are on {worst.host}")
    return None


def _grow(picture: ClusterModel, wants: Goal) -> Step | Idle | None:
    owners, spares = picture.owners, picture.spares
    if not owners or len(owners) >= wants.shards or len(spares) < 1 + wants.replicas:
        return None
    counts = Counter(owner.host for owner in owners)
    newcomer = min(spares, key=lambda spare: (counts[spare.host], spare.id))
    found = first_share(owners, newcomer, picture.costs or {})
    return None if found is None else _move(found, f"there are {len(owners)} of {wants.shards} shards", wants)


def _rebalance(picture: ClusterModel, wants: Goal) -> Step | Idle | None:
    found = None if picture.costs is None else shift(picture.owners, picture.costs, wants.tolerance)
    return (
        None
        if found is None
        else _move(found, f"{found.source.address} carries more {found.what} than {found.target.address}", wants)
    )


def _move(found: Shift, why: str, wants: Goal) -> Step | Idle:
    if wants.slots < 1:
        return Idle(f"{why}; the limit of slots per minute is reached")
    return MoveSlots(found.slots[: wants.slots], found.source, found.target, why)


def _missing_spares(picture: ClusterModel, wants: Goal) -> str:
    """What cannot be done because spares are missing."""
    for owner in picture.owners:
        count = len(picture.replicas_of(owner))
        if count < wants.replicas:
            return f"{owner.address} has {count} of {wants.replicas} replica(s), and there is no spare"
    owners = len(picture.owners)
    if owners < wants.shards:
        return f"there are {owners} of {wants.shards} shards, and too few spares for another one"
    return ""


def tightened(wants: Goal) -> Goal:
    """The goal with a tighter tolerance, used during rebalancing so that it does not start again soon."""
    return replace(wants, tolerance=wants.tolerance / 2)
