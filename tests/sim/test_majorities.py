"""Partitions that leave most primaries on both sides, because the sides disagree on who the primaries are.

The in-sync sets survive them if most listed voters or most of all nodes record them, but not if most primaries do.
"""

from itertools import count

import pytest

from shardkv.cluster.voters import acceptors
from shardkv.resp.replies import OK
from tests.sim.conftest import NODE_TIMEOUT, WITHOUT_LIST
from tests.sim.migrating_world import MigratingWorld
from tests.sim.operating import doubt, offer
from tests.sim.rule_checks import expect
from tests.sim.voter_world import Violation, give_voters

KEY = 7  #: in a slot of n0


class World(MigratingWorld):
    """n0, n1 and n2 have slots, and the replicas n3, n4 and n5. n6 has no slots. Full coverage is not required."""

    def __init__(self, seed, voters):
        options = {"migration_barrier": 9, "require_full_coverage": False} | ({} if voters else WITHOUT_LIST)
        super().__init__(7, seed, node_timeout=NODE_TIMEOUT, **options)
        self.numbers = count()
        self.form_shards(3, 1)
        if voters == "chosen":
            give_voters(self, "n0", "n1", "n2")
        self.until(lambda: self.machine("n0").copies_in_sync == 2, 10, "both copies are in sync")
        self.write_for(1)

    def split(self, *side):
        """Replace all cuts by one partition."""
        self.heal()
        self.partition(side, [name for name in self.hosts if name not in side])

    def hide_election(self, primary, winner, voter):
        """Let a replica replace its primary, which is then left alone with a voter that has not heard the result."""
        self.split(primary)
        self.until(lambda: self.view(voter).open_votes, 10, f"{voter} votes", 0.0001)
        self.cut(set(self.hosts) - {primary, voter}, [voter])
        self.until(lambda: self.view(winner).me.is_primary, 1, f"{winner} wins", 0.0001)
        self.split(primary, voter)

    def write_for(self, seconds):
        """Clients write to each node that serves the key."""
        end = self.now + seconds
        while self.now < end:
            for name in self.serving(KEY):
                self.ask(name, KEY, next(self.numbers))
            self.wait(0.2)

    def check_writes(self):
        """Go on in the partition, heal it, and look for each acknowledged write."""
        self.write_for(8 * NODE_TIMEOUT)
        self.heal()
        self.until(lambda: self.agreed() and len(self.serving(KEY)) == 1, 60, "the cluster has healed")
        self.write_for(1)
        assert self.operations[-1].ended <= self.now
        lost = {each.value for each in self.operations if each.ended <= self.now} - set(self.final(KEY))
        expect(not lost, f"{len(lost)} acknowledged writes are lost (seed {self.seed})")


def a_voter_misses_the_winner_and_joins_the_old_primary(world):
    """n1 and n2 elect n3. Before n1 hears of that, it is left with n0."""
    world.hide_election(primary="n0", winner="n3", voter="n1")


def a_replaced_primary_answers(world):
    """n0 and n2 elect n4. Before n0 hears of that, it is left with n1, which n4 has replaced."""
    world.hide_election(primary="n1", winner="n4", voter="n0")


def all_slots_of_a_primary_move_to_a_new_one(world):
    """n6 takes the slots of n1, and only n0 hears of that."""
    order = doubt(world, offer(world, world.view("n1").me.slots, "n1", "n6"), "n1")
    world.wait(0.1)
    world.split("n0", "n6")
    assert world.order("n6", order) == OK


STORIES = [
    a_voter_misses_the_winner_and_joins_the_old_primary,
    a_replaced_primary_answers,
    all_slots_of_a_primary_move_to_a_new_one,
]


@pytest.mark.parametrize("voters", ["chosen", "following", None])
@pytest.mark.parametrize("story", STORIES)
def test_no_write_is_lost(seed, story, voters):
    world = World(seed, voters)
    story(world)
    world.check_writes()


@pytest.mark.parametrize("story", STORIES)
def test_most_primaries_are_not_enough_to_record_a_set(seed, story, monkeypatch):
    world = World(seed, voters=None)
    monkeypatch.setattr(acceptors, "acceptors", lambda view: [node.id for node in view.nodes.values() if node.slots])
    story(world)
    with pytest.raises(Violation):
        world.check_writes()
