"""One life: rounds of faults and changes, after each of which the cluster must heal by itself."""

from math import inf
from random import Random

from shardkv_testing.simulation.invariants import shared_state

from shardkv.cluster.topology.nodes import bitmap_of
from tests.sim.lives.faults import Faults
from tests.sim.lives.operator import Operator
from tests.sim.lives.world import LivingWorld, Shape
from tests.sim.voter_world import Violation
from tests.support.anomalies import contradiction

ROUNDS = 3
HEALING_SECONDS = 90


def setup_of(seed):
    """Half of the seeds have default options, and so a list that follows the primaries. A sixth have such a list with
    drawn options. The others have chosen voters or no list."""
    return ("defaults", "other", "defaults", "following", "defaults", "other")[seed % 6]


class Life:
    """The seed and the setup decide everything."""

    def __init__(self, seed, setup="other"):
        self.dice = Random(f"{seed}/life")
        self.world = LivingWorld(seed, self._set_up(Shape.draw(self.dice), setup))

    def _set_up(self, shape, setup):
        return shape if setup == "other" else shape.following(self.dice, has_defaults=setup == "defaults")

    def live(self):
        """Raises ``Violation``, or whatever a node raises."""
        world, dice = self.world, self.dice
        self.places = world.create()
        faults, self.operator = Faults(world, dice, self.places), Operator(world, dice, self.places)
        self._await_health()
        steps = [faults.strike, faults.ambush, self.operator.change_something, faults.restart_everything]
        for _ in range(ROUNDS):
            self.operator.is_working = True
            for step in dice.choices(steps, [4, 7, 12, 0.4], k=dice.randint(4, 14)):
                step()
                world.wait(dice.expovariate(1.2) * world.shape.node_timeout)
            faults.heal()
            self.operator.is_working = False
            self._await_health()
            self._check_writes()
            self._check_homes()
            if not world.shape.quorum:
                self.operator.delete_leftovers()
            world.crash(*(name for name in self.operator.forgotten if name in world.up()))

    def _await_health(self):
        end = self.world.now + HEALING_SECONDS
        while trouble := next(self._troubles(), ""):
            if self.world.now > end:
                raise Violation(f"not healed: {trouble}")
            self.world.wait(0.25)

    def _troubles(self):
        world = self.world
        for key in world.keys:
            if len(world.serving(key)) != 1:
                owners = [name for name in world.up() if world.view(name).me.slots >> key & 1]
                yield f"slot {key} is claimed by { ({name: world.machine(name).standing.reason for name in owners}) }"
        if self.operator.is_busy:
            yield "a migration does not end, or a new node cannot join"
        yield from self._disagreements(list(self.places))
        for name in self.places:
            view, store = world.view(name), world.stores[name]
            if world.is_frozen(name) or self._why_not_ready(name) or world.machine(name).failover_pending:
                yield f"{name} is not ready: {world.machine(name).standing}"
            if view.me.is_replica and not (store.linked and world.is_offered(store)):
                yield f"{name} does not replicate"
            if view.me.is_primary and any(node.is_primary for node in view.shard_mates):
                yield f"the shard of {name} has two primaries"
            is_open = view.migrating or bitmap_of(view.importing) & ~world.left_behind[name]
            if view.offers or view.taken or (is_open and world.shape.quorum):
                yield f"{name} has not finished a handover"

    def _disagreements(self, names):
        world, first = self.world, names[0]
        agreed = shared_state(world.view(first))
        for name in names:
            seen = shared_state(world.view(name))
            if odd := [other for other in world.hosts if seen.get(world.id(other)) != agreed.get(world.id(other))]:
                yield f"{first} and {name} disagree about {odd}"

    def _why_not_ready(self, name):
        return self.world.machine(name).standing.reason

    def _check_writes(self):
        world = self.world
        for key in world.keys:
            final = world.final(key)
            kept = set(final) if world.shape.quorum else {*final, *world.excused}
            writes = (each for each in world.operations if each.key == key and each.ended < inf and not each.reads)
            if lost := [each.began - world.began for each in writes if each.value not in kept]:
                raise Violation(f"lost: {len(lost)} writes to slot {key}, from {lost[0]:.2f} to {lost[-1]:.2f}")
            if world.shape.quorum and (anomaly := contradiction(world.operations, key, final)):
                raise Violation(f"anomaly: {anomaly:.300}")

    def _check_homes(self):
        """A node may leave its shard only if that has been emptied, and never founds a new one."""
        world, homes = self.world, self.operator.homes
        for name in self.places:
            shard = world.shard_of(name)
            if shard != homes[name] and not (homes[name] in world.dissolved and shard in homes.values()):
                raise Violation(f"astray: {name} has left its shard")
        homes.update({name: world.shard_of(name) for name in self.places})
