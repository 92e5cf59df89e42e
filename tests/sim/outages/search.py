"""Lists the cases of the search, and checks one.

The promise is that writes to every shard succeed two node timeouts after the last fault of one host, and three after a
fault of all hosts, and that they go on from there. A full sync takes ten node timeouts here, so a shard cannot wait for
one. With quorum durability, the client's history must also be linearizable. Without it, only a failover or a lost disk
may lose writes, and only the last ones. A primary can then not end the pause of a manual failover before its timeout,
which is therefore added. So is the pause of an idle client, if only a write can show the fault.

The events of a story are the messages that arrive at the faulty host and the changes of any view. In a story with a
migration, they are the steps of the handover, and the faults ``AT_EVERY_STEP`` strike its two hosts at each. For any
other fault the seed chooses a few events, unless all are asked for. In a pair, the first fault strikes at one event,
and the second at a change of a view that follows from it. ``is_paired`` says which clusters get pairs.
"""

from itertools import product
from math import inf
from random import Random
from typing import NamedTuple

from tests.sim.conftest import NODE_TIMEOUT
from tests.sim.outages import faults
from tests.sim.outages.stories import STORIES
from tests.sim.outages.world import HOSTS, OutageWorld
from tests.support.anomalies import contradiction

#: From just before the deadline on, and for a node timeout after it, writes may not pause for longer than this.
LONGEST_PAUSE = 0.25


class Case(NamedTuple):
    """``python -m tests.sim.outages --replay`` takes these fields, and prints the logs of the case."""

    seed: int
    durability: str
    story: str
    victim: str = "n0"
    first: str = ""
    event: int = 0
    second: str = ""
    change: int = 0
    shards: int = 1

    def __str__(self):
        return " ".join(map(str, (self.shards, *self[: -1 if self.second else -3])))

    @classmethod
    def parse(cls, text):
        shards, *fields = (int(word) if word.isdigit() else word for word in text.split())
        return cls(*fields, shards=shards)


def healthy_world(case):
    return OutageWorld(case.seed, quorum=case.durability == "quorum", shards=case.shards)


def _inject(world, case, name):
    """Start a fault, and return the time by which writes must succeed."""
    fault = getattr(faults, name)
    world.healthy = [] if fault in faults.OF_ALL_HOSTS else world.nodes_on(*set(HOSTS) - {case.victim})
    unnoticed = NODE_TIMEOUT if world.is_idle and fault in faults.OF_STREAMS else 0
    return world.now + unnoticed + fault(world, case.victim) + (3 if fault in faults.OF_ALL_HOSTS else 2) * NODE_TIMEOUT


def _inject_first(world, case):
    STORIES[case.story].begin(world)
    world.events_seen.clear()
    world.run_until(lambda: world.events_seen[case.victim] >= case.event, inf)
    world.changes_seen = 0
    return _inject(world, case, case.first)


def find_violation(case, world):
    """Run a case on a healthy world, and return what is wrong, or an empty string."""
    deadline = _inject_first(world, case)
    if case.second:
        world.run_until(lambda: world.changes_seen >= case.change, deadline)
        deadline = max(deadline, _inject(world, case, case.second))
    if case.durability != "quorum" and case.story == "failover":
        deadline += world.hosts["n0"].settings.manual_failover_timeout
    world.wait(deadline + NODE_TIMEOUT - world.now)
    for key in world.keys:
        if (pause := world.longest_pause(key, deadline - LONGEST_PAUSE)) > _allowed_pause(case):
            reasons = {name: reason for name in world.up() if (reason := world.machine(name).standing.reason)}
            return f"writes to slot {key} pause for {pause:.2f} s: {reasons}"
    is_harmless = _is_harmless(case)
    if is_harmless and (world.refusals or world.cut_off):
        return f"a harmless fault has caused {world.refusals} refusals and {world.cut_off} lost replies"
    for key in world.keys:
        world.run_until(lambda key=key: len(world.serving(key)) == 1, world.now + NODE_TIMEOUT)
        if is_harmless or case.durability == "quorum":
            wrong = contradiction(world.operations, key, world.final(key))
        else:
            wrong = _find_early_loss(world, key)
        if wrong:
            return wrong
    if all(getattr(faults, name) in faults.PASSING for name in (case.first, case.second) if name):
        world.until(world.agreed, 2 * NODE_TIMEOUT, "all nodes agree after the fault")
    return next(iter(world.overlaps), "")


def _allowed_pause(case):
    """On a host that stays short of CPU, requests queue behind the bus. After a second fault, a voter of a large
    cluster has hundreds of messages in that queue."""
    if "lack_cpu" not in (case.first, case.second):
        return LONGEST_PAUSE
    return NODE_TIMEOUT if case.second and case.shards > 1 else NODE_TIMEOUT / 2


def _is_harmless(case):
    """A node sends nothing while it writes an offer or new slots to its disk, so a very slow disk costs its lease."""
    story, fault = STORIES[case.story], getattr(faults, case.first)
    is_silenced = story.moves_slot and fault is faults.slow_down_disk
    return fault in faults.HARMLESS and story.keeps_primary and not (case.second or is_silenced)


def _find_early_loss(world, key):
    """Without quorum durability, a write must survive if its host has never had a fault."""
    kept = set(world.final(key))
    lost = [each for each in world.safe_writes if each.key == key and each.value not in kept]
    return f"{len(lost)} writes to slot {key} are lost, although healthy hosts have acknowledged them" if lost else ""


# ---- the cases


def count_events(case, world):
    """Return how many events a story has for each host without any fault."""
    story = STORIES[case.story]
    story.begin(world)
    world.events_seen.clear()
    world.wait(story.seconds)
    return world.events_seen


def count_changes(case, world):
    """Return how many changes of a view follow from a single fault."""
    world.wait(_inject_first(world, case) - world.now)
    return world.changes_seen


def stories(seed, durability, shards=1):
    """Without quorum durability there is no in-sync set, so its stories are left out."""
    return [
        Case(seed, durability, name, shards=shards)
        for name, story in STORIES.items()
        if (durability == "quorum" or name not in ("change", "standby")) and (shards > 1 or not story.moves_slot)
    ]


def _choose(case, last, count):
    return Random(str(case)).sample(range(last + 1), min(count, last + 1))


def _is_at_every_step(case):
    return (
        STORIES[case.story].moves_slot and case.victim != "n2" and getattr(faults, case.first) in faults.AT_EVERY_STEP
    )


def single_faults(story, events, count=inf):
    victims = STORIES[story.story].victims
    kinds = [*product(victims, faults.OF_ONE_HOST), *product(victims[:1], faults.OF_ALL_HOSTS)]
    cases = (story._replace(victim=victim, first=fault.__name__) for victim, fault in kinds)
    return [
        case._replace(event=event)
        for case in cases
        for event in _choose(case, events[case.victim], inf if _is_at_every_step(case) else count)
    ]


def first_of_pairs(story, events):
    """The seed chooses the event of each first fault."""
    dice = Random(str(story))
    return [
        story._replace(victim=victim, first=fault.__name__, event=dice.randint(0, events[victim]))
        for victim, fault in product(STORIES[story.story].victims, faults.OF_ONE_HOST)
        if fault not in faults.FINAL
    ]


def is_paired(first):
    """Pairs run on one shard. In a large cluster they also follow the faults that look like an overload."""
    looks_overloaded = first.first in ("stall_for_long", "run_slow_requests", "lack_cpu")
    return first.shards == 1 or (first.shards > 5 and first.story == "steady" and looks_overloaded)


def pairs(first, changes, count=inf):
    """At each change, the second fault is once a crash, and once another fault that the seed chooses."""
    dice = Random(str(first))
    return [
        first._replace(second=fault.__name__, change=change)
        for change in _choose(first, changes, count)
        for fault in (faults.crash, dice.choice(faults.OF_ONE_HOST[1:]))
    ]
