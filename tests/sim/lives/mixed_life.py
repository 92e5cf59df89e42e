"""A small life in which one or two nodes pose as version 0.8.0. One of them is upgraded after each round.

Such a node runs today's machine. Its messages, and those that it gets, are cut down to what 0.8.0 knows, so both sides
follow the rules for an older peer (``shardkv/cluster/releases.py``). That tests these rules, and not the code of the
release, which ``tests/released`` runs. No node loses its files or gets a late snapshot, because an older peer turns
off the rules against those faults.
"""

from __future__ import annotations

from dataclasses import replace

from shardkv.cluster.bus.messages import MfStart, Pong
from shardkv.cluster.orders import Failover
from shardkv.cluster.phases import ReasonCode
from shardkv.cluster.releases import Release
from tests.sim.lives.small_life import SmallLife
from tests.sim.lives.world import LivingWorld


def as_of_older_release(message):
    header = replace(message.header, version=Release.V0_8, leader=None, given_up=None, requested_until=None)
    newer_fields = {Pong: {"later_leader": None, "open_vote": 0}, MfStart: {"until": None}}
    return replace(message, header=header, **newer_fields.get(type(message), {}))


class MixedWorld(LivingWorld):
    older = frozenset()

    def _carry(self, link, host, end, message, earliest):
        is_mixed = link.dialler in self.older or link.acceptor in self.older
        super()._carry(link, host, end, as_of_older_release(message) if is_mixed else message, earliest)

    def views_agree(self):
        """A posing node keeps track of leaders, which 0.8.0 does not, but hears of none in a shard without slots. So
        its view counts only after its upgrade."""
        return self.agreed(name for name in self.up() if name not in self.older)

    def has_older_electors(self, name):
        return self.machine(name)._core.has_older_electors(self.shard_of(name))

    def _reply(self, host, reply):
        """While a voter or a node of the shard is older, no voter reports an open vote. A replaced primary can then get
        leases for as long as it does not hear of its successor. Only quorum protects the writes that it accepts."""
        super()._reply(host, reply)
        _, winner = self._elected_at.get(self.shard_of(host.name), (0.0, host.name))
        if winner != host.name and self.has_older_electors(host.name):
            self.excused.add(reply.operation.value)

    def _handle(self, host, event):
        """An older primary can depose its successor (docs/older-releases.md), whose writes are then lost."""
        was_primary = host.machine.view.me.is_primary
        super()._handle(host, event)
        moment, winner = self._elected_at.get(self.shard_of(host.name), (0.0, ""))
        for name in self.older if was_primary and winner == host.name else ():
            if name in self.up() and self.id(name) == host.machine.view.me.primary:
                self._excuse_what_it_lacks(name, during=(moment, self.now))

    def upgrade(self, name):
        self.note_fault("upgrade", name)
        self.crash(name)
        self.older -= {name}
        self.restart(name)


class MixedLife(SmallLife):
    """The seed decides everything."""

    World = MixedWorld

    def __init__(self, seed):
        super().__init__(seed)
        self.world.older = frozenset(self.dice.sample(list(self.world.hosts), self.dice.randint(1, 2)))
        self.world.note(f"version 0.8.0 on {' '.join(sorted(self.world.older))}")
        self.kinds = ["crash" if kind == "late snapshot" else kind for kind in self.kinds]
        self.loss = ""

    def _disagreements(self, names):
        """``MixedWorld.views_agree`` says why the posing nodes are left out."""
        return super()._disagreements([name for name in names if name not in self.world.older])

    def _why_not_ready(self, name):
        """With older electors, a shard without slots has no leader, and so no in-sync set that a replica could join."""
        reason, view = super()._why_not_ready(name), self.world.view(name)
        has_no_set = not view.my_shard_primary.slots and self.world.has_older_electors(name)
        return "" if reason and reason.code is ReasonCode.OUTSIDE_SET and view.me.is_replica and has_no_set else reason

    def _troubles(self):
        if any(map(self._awaits_an_upgrade, self.world.up())):
            self.world.upgrade(min(self.world.older))
        for name in sorted(filter(self._replicates_its_replica, self.world.older)) if "force" in self.kinds else ():
            self.world.upgrade(name)
            self.world.after(self.world.shape.node_timeout, self.world.order, name, Failover(takeover=True))
        yield from super()._troubles()

    def _replicates_its_replica(self, name):
        """Whether an older primary has yielded to a node that it had replaced, and that has stepped down too. The
        manual tells the operator to upgrade it, and to let it take over (docs/older-releases.md)."""
        world, me = self.world, self.world.last_view(name).me
        return any(me.primary == world.id(other) and world.view(other).me.primary == me.id for other in world.up())

    def _awaits_an_upgrade(self, name):
        """Whether a restarted primary has got its first slots, and asks a replica to take over that older electors
        cannot elect. The manual tells the operator to upgrade those (docs/older-releases.md)."""
        world, reason = self.world, self.world.machine(name).standing.reason
        if not (world.shape.quorum and reason.code is ReasonCode.BETTER_COPY and world.older):
            return False
        asked = [other for other in world.up() if world.id(other) in reason.nodes]
        return any(world.has_older_electors(other) and not world.view(other).my_shard_primary.slots for other in asked)

    def _recover(self):
        super()._recover()
        if self.world.older:
            self.world.upgrade(min(self.world.older))
