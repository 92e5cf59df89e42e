"""A life of three to six nodes, with many faults of only a few kinds, so that those kinds meet in every order."""

from random import Random

from tests.sim.lives.faults import NETWORK_FAULTS, NODE_FAULTS, REPLICA_FAULTS, Faults
from tests.sim.lives.life import ROUNDS, Life
from tests.sim.lives.lost_files import LostFiles
from tests.sim.lives.operator import Operator
from tests.sim.lives.world import LivingWorld, Shape
from tests.sim.voter_world import Violation

FAULTS_IN_A_ROUND = 16
RESETS = ("soft reset", "hard reset")
DISKS = ("older disk", "older disk", "empty disk")


class SmallLife(Life):
    """The seed and the setup decide everything."""

    World = LivingWorld

    def __init__(self, seed, setup="other"):
        dice = self.dice = Random(f"{seed}/small life")
        self.world = self.World(seed, self._set_up(Shape.draw_small(dice), setup))
        self.kinds = dice.sample(NODE_FAULTS + NETWORK_FAULTS + 2 * REPLICA_FAULTS, dice.randint(2, 4))
        self.loss = dice.choice([*RESETS, *DISKS, "", "", ""])

    def live(self):
        world, dice = self.world, self.dice
        self.files = LostFiles(world, dice)
        self.places = world.create()
        by_key = world.shape.quorum and dice.random() < 0.3
        self.faults = Faults(world, dice, self.places, self.kinds, lengths=(0.02, 0.3, 0.6, 1, 1, 2), is_local=True)
        self.operator = Operator(world, dice, self.places, by_key=by_key)
        self._await_health()
        for _ in range(ROUNDS):
            self._play_faults()
            self._recover()
            if self.loss in DISKS:
                self._replace_a_disk()

    def _play_faults(self):
        world, dice = self.world, self.dice
        self.operator.is_working = world.shape.shards > 1
        reset_at = dice.randrange(FAULTS_IN_A_ROUND) if self.loss in RESETS else None
        for step in range(FAULTS_IN_A_ROUND):
            if step == reset_at:
                self.files.reset(hard=self.loss == "hard reset")
            primaries = [name for name in world.up() if world.view(name).me.slots]
            self.faults.strike(dice.choice([*self.places, *primaries]))
            if dice.random() < 0.3:
                self.faults.ambush()
            self.files.take_snapshots()
            world.wait(dice.expovariate(2) * world.shape.node_timeout)
        self.faults.heal()
        self.operator.is_working = False

    def _recover(self):
        self._await_health()
        self._check_writes()
        self.world.forced_past_a_handover, self.world.taken_back, self.world.declined = set(), 0, 0
        if not self.world.shape.quorum:
            self.operator.delete_leftovers()

    def _troubles(self):
        yield from self.files.repair()
        world = self.world
        lacking = [key for key in world.keys if world.forced_past_a_handover or world.declined >> key & 1]
        self.operator.assign_free_slots(lacking)
        yield from super()._troubles()

    def _replace_a_disk(self):
        """An older disk is safe only as the sole fault. Then even the default durability keeps the earlier writes."""
        world = self.world
        world.wait(3 * world.shape.node_timeout)  # The last faults end by themselves.
        self._recover()
        written = {key: set(world.final(key)) for key in world.keys}
        world.wait(world.shape.node_timeout)
        self.files.replace_disk(is_empty=self.loss == "empty disk")
        world.wait(world.shape.node_timeout)
        self._recover()
        if lost := [key for key in world.keys if written[key] - set(world.final(key))]:
            raise Violation(f"erased: slot {lost[0]} lacks writes that all its copies had")
