"""What a keeper plans, over many random clusters: it settles, harms nothing, and two keepers plan the same."""

from collections import Counter
from dataclasses import replace
from random import Random

import pytest
from shardkv_cli.address import Address
from shardkv_cli.keeping.model import Attach, ClusterModel, Cost, Forget, Join, Member, MoveSlots, Release, Step
from shardkv_cli.keeping.planner import Goal, Idle, next_step, plan, tightened

SLOTS = 512  # fewer than there are: the rules don't know how many there should be
HOT = (0.5, 0.0)


def cluster(rng: Random) -> ClusterModel:
    """Primaries with uneven slots, zero to three replicas each, spares, all on one to five hosts."""
    hosts = [f"10.0.0.{number}" for number in range(rng.randint(1, 5))]
    cuts = sorted(rng.sample(range(1, SLOTS), rng.randint(0, 6)))
    members: list[Member] = []

    def add(primary: str | None = None, slots: frozenset[int] = frozenset()) -> str:
        name = f"{rng.getrandbits(64):016x}"
        members.append(Member(name, Address(rng.choice(hosts), 7000 + len(members)), primary, slots))
        return name

    for first, end in zip([0, *cuts], [*cuts, SLOTS], strict=True):
        head = add(slots=frozenset(range(first, end)))
        for _ in range(rng.randint(0, 3)):
            add(primary=head)
    for _ in range(rng.randint(0, 5)):
        add()
    return ClusterModel(tuple(members), costs=costs(rng))


def costs(rng: Random) -> dict[int, Cost]:
    """Slot costs: idle and empty, spread over all slots, or concentrated in a few."""
    slots = rng.choice([[], range(SLOTS), rng.sample(range(SLOTS), rng.randint(1, 40))])
    return {slot: (rng.expovariate(200), rng.expovariate(1e-6)) for slot in slots}


def wants_of(rng: Random) -> Goal:
    """A random goal, possibly far from the current state."""
    return Goal(rng.randint(1, 7), rng.randint(0, 2), rng.choice([0.1, 0.2, 0.5]), rng.choice([8, 100]))


def made(picture: ClusterModel, step: Step, wants: Goal) -> ClusterModel:
    """Apply a step and check that it did no harm."""
    after = step.after(picture)
    assert sorted(slot for member in after.members for slot in member.slots) == list(range(SLOTS))
    assert all(member.primary is None and not member.gone for member in after.owners)
    owners = {owner.id: owner for owner in after.owners + after.empty_primaries}
    assert all(member.gone or member.primary is None or member.primary in owners for member in after.members)
    match step:
        case MoveSlots(slots, source, target):
            assert target.slots or len(picture.replicas_of(target)) >= wants.replicas
            assert 0 < len(slots) <= wants.slots
            assert set(slots) < source.slots, "its last slot stays with a primary"
        case Release(_, primary):
            assert len(after.replicas_of(owners[primary.id])) >= max(wants.replicas, 1)
        case Forget(node):
            assert node.gone
        case Attach(spare):
            assert spare in picture.spares
    return after


def settled(picture: ClusterModel, wants: Goal) -> tuple[ClusterModel, list[Step]]:
    """Makes one step after the other, as a keeper does, until there is none."""
    steps: list[Step] = []
    while len(steps) < 1000:
        begun = bool(steps) and isinstance(steps[-1], MoveSlots)
        step = next_step(picture, tightened(wants) if begun else wants)
        if isinstance(step, Idle):
            return picture, steps
        picture = made(picture, step, wants)
        steps.append(step)
    raise AssertionError(f"it goes on for ever: {Counter(step.word for step in steps)}")


@pytest.mark.parametrize("seed", range(60))
def test_every_cluster_settles_and_stays_so(seed: int) -> None:
    rng = Random(seed)
    picture, wants = cluster(rng), wants_of(rng)
    after, steps = settled(picture, wants)
    assert isinstance(next_step(after, wants), Idle)
    assert sum(len(step.slots) for step in steps if isinstance(step, MoveSlots)) < 2 * SLOTS
    if after.spares:
        assert all(len(after.replicas_of(owner)) >= wants.replicas for owner in after.owners)


@pytest.mark.parametrize("seed", range(60))
def test_the_keeper_settles_while_nodes_fail_and_come_back(seed: int) -> None:
    """A failed primary is replaced by its replica, and the last copy is never dropped."""
    rng = Random(seed)
    picture, wants = cluster(rng), wants_of(rng)
    for _ in range(40):
        chosen = rng.choice(picture.members)
        heirs = picture.replicas_of(chosen)
        if chosen.gone:
            picture = picture.but(replace(chosen, gone=False, primary=None))
        elif heirs or not chosen.slots:
            successor = rng.choice(heirs) if heirs else chosen
            picture = picture.but(
                *(replace(other, primary=successor.id) for other in heirs),
                replace(successor, primary=None, slots=chosen.slots) if heirs else chosen,
            )
            picture = picture.but(replace(chosen, slots=frozenset(), gone=True))
        step = next_step(picture, wants)
        if not isinstance(step, Idle):
            picture = made(picture, step, wants)
    after, _ = settled(picture, wants)
    assert isinstance(next_step(after, wants), Idle)


@pytest.mark.parametrize("seed", range(60))
def test_two_keepers_plan_the_same_whomever_they_have_asked(seed: int) -> None:
    rng = Random(seed)
    picture, wants = cluster(rng), wants_of(rng)
    other = replace(picture, members=tuple(rng.sample(picture.members, len(picture.members))))
    assert next_step(picture, wants) == next_step(other, wants)


# single rules -------------------------------------------------------------------------------------------------------


def node(name: str, host: int = 1, primary: str | None = None, slots: range = range(0), gone: bool = False) -> Member:
    """A member called ``name``, on the host with this number."""
    return Member(name, Address(f"10.0.0.{host}", 7000 + ord(name[0])), primary, frozenset(slots), gone)


A, B, C = node("a", 1, slots=range(100)), node("b", 2, slots=range(100, 200)), node("c", 3, slots=range(200, 300))
THREE = (A, B, C, node("x", 2, "a"), node("y", 3, "b"), node("z", 1, "c"))
WANTS = Goal(3, 1)


def words(*members: Member, wants: Goal = WANTS, **more: object) -> list[str]:
    """All steps of a plan, and in the end what is missing."""
    steps, idle = plan(replace(ClusterModel(members), **more), wants)  # type: ignore[arg-type]  # whatever a picture has
    return [*(f"{step.word} {step}" for step in steps), *([idle.why] if idle.why else [])]


def test_nothing_is_done_to_a_cluster_that_is_well_or_in_doubt() -> None:
    assert words(*THREE, node("s", 4)) == []
    assert words(A, B, C, node("s", 4), doubts=("two nodes disagree",)) == ["two nodes disagree"]


def test_a_lost_node_is_replaced_and_then_forgotten() -> None:
    lost = replace(THREE[3], gone=True)
    assert words(A, B, C, lost, *THREE[4:], node("s", 1), node("t", 2)) == [
        "attach 10.0.0.2:7116 becomes a replica of 10.0.0.1:7097",
        "forget 10.0.0.2:7120 is forgotten",
    ]
    assert words(A, B, C, lost, *THREE[4:]) == ["10.0.0.1:7097 has 0 of 1 replica(s), and there is no spare"]


def test_the_only_copy_is_waited_for() -> None:
    assert words(replace(A, gone=True), *THREE[1:], node("s")) == [
        "10.0.0.1:7097 is down and has the only copy of its 100 slots"
    ]


def test_a_second_host_gets_replicas_and_primaries() -> None:
    heads = [replace(head, address=Address("10.0.0.1", head.address.port)) for head in (A, B, C)]
    picture = ClusterModel((*heads, *(node(name, 1, head) for name, head in zip("xyz", "abc", strict=True))))
    joining = tuple(Address("10.0.0.2", port) for port in (1, 2, 3))
    steps, idle = plan(replace(picture, strangers=joining), WANTS)
    assert idle == Idle()
    assert sum(isinstance(step, Join) for step in steps) == 3
    for step in steps:
        picture = step.after(picture)
    assert sorted(owner.host for owner in picture.owners) in (
        ["10.0.0.1", "10.0.0.1", "10.0.0.2"],
        ["10.0.0.1", "10.0.0.2", "10.0.0.2"],
    )
    assert all(owner.host != picture.replicas_of(owner)[0].host for owner in picture.owners)


def test_a_hot_primary_gives_hot_slots_away_and_one_hot_slot_stays_where_it_is() -> None:
    step = next_step(ClusterModel(THREE, costs=dict.fromkeys(range(10, 20), (0.05, 0.0))), WANTS)
    assert isinstance(step, MoveSlots)
    assert step.source is A
    assert set(step.slots) <= set(range(10, 20))
    assert next_step(ClusterModel(THREE, costs={5: HOT}), WANTS) == Idle()


def test_memory_is_evened_out_and_no_more_slots_move_than_may() -> None:
    full = dict.fromkeys(range(100), (0.0, 1e7))
    step = next_step(ClusterModel(THREE, costs=full), replace(WANTS, slots=7))
    assert isinstance(step, MoveSlots)
    assert len(step.slots) == 7
    idle = next_step(ClusterModel(THREE, costs=full), replace(WANTS, slots=0))
    assert isinstance(idle, Idle)
    assert "limit of slots per minute" in idle.why


def test_another_shard_is_made_of_spares_if_they_suffice_for_its_replicas() -> None:
    wants = replace(WANTS, shards=4)
    assert words(*THREE, node("s", 4), wants=wants) == ["there are 3 of 4 shards, and too few spares for another one"]
    steps, idle = plan(ClusterModel((*THREE, node("s", 4), node("t", 5)), costs={}), wants)
    assert idle == Idle()
    assert [step.word for step in steps[:2]] == ["attach", "move-slots"]
