"""Faults by which one node forgets what it has stored, and the repairs that ``shardkv-admin check`` asks for then."""

from shardkv.cluster.orders import Failover, ForgetNode, Replicate, ResetNode, SetVoters
from shardkv.cluster.topology.nodes import ALL_SLOTS, FAILING, HANDSHAKE
from shardkv.resp.replies import OK

#: An operator gives the cluster so many node timeouts to replace a primary by itself.
PATIENCE = 8


class LostFiles:
    """Create it before the cluster, so that it also has snapshots from the day of the installation."""

    def __init__(self, world, dice):
        self.world, self.dice = world, dice
        self._snapshots = {name: [] for name in world.hosts}
        self._victim = self._mate = ""  #: the node that is not repaired yet, and another node of its shard
        self._voters = []
        self._takeover_at = float("inf")
        for seconds in (0, 0.05, 0.5, 1, 2, 3):
            world.after(seconds, self.take_snapshots)
        self.take_snapshots()

    def take_snapshots(self):
        for name, snapshots in self._snapshots.items():
            snapshots.append((self.world.hosts[name].disk, self.world.stores[name].disk))

    def reset(self, *, hard):
        """Reset a replica or a witness. It may restart, and the others may forget it. Then it gets one MEET."""
        world, dice = self.world, self.dice
        names = [name for name in world.up() if world.view(name).me.is_replica or not self._mates_of(name)]
        if names := [name for name in names if not (world.is_frozen(name) or world.view(name).me.slots)]:
            name = self._choose(names, "hard reset" if hard else "soft reset")
            assert world.order(name, ResetNode(hard, empty=True)) == OK
            world.hosts[name].disk = world.view(name)  # A node writes it before it replies.
            world.lose_keys(name)
            if dice.random() < 0.5:
                self._restart_after_reset(name)
            if not hard and name not in self._voters and dice.random() < 0.5:
                self._forget_after_reset(name)
            world.meet(name, dice.choice([other for other in world.hosts if other != name]))

    def _restart_after_reset(self, name):
        self.world.note_fault("restart after a reset", name)
        self.world.crash(name)
        self.world.restart(name)

    def _forget_after_reset(self, name):
        world = self.world
        world.note_fault("ban after a reset", name)
        for other in world.up():
            if other != name and not world.is_frozen(other):
                world.order(other, ForgetNode(world.id(name)))

    def replace_disk(self, *, is_empty):
        """Restart a node with an empty or an older disk. With quorum, all the others sometimes restart with it.
        A primary whose replicas have all left its shard is spared, because its disk has the only copy."""
        world, dice = self.world, self.dice
        primaries = [name for name in world.hosts if world.view(name).me.slots]
        names = [name for name in (*world.hosts, *primaries) if name not in primaries or self._mates_of(name)]
        name = self._choose(names, "empty disk" if is_empty else "older disk")
        down = list(world.hosts) if world.shape.quorum and dice.random() < 0.2 else [name]
        snapshots = [each for each in self._snapshots[name] if each[0].myself == world.id(name)]
        can_elect = world.shape.has_voters or world.view(name).size > 2
        world.crash(*down)
        world.wait(dice.choice([0.1, 0.1, 0.5, 2]) * world.shape.node_timeout)
        if is_empty or not snapshots:
            self._empty_disk(name)
        else:
            world.hosts[name].disk, world.stores[name].disk = dice.choice(dice.choice([snapshots, snapshots[:8]]))
        world.note(f"start {' '.join(down)}")
        world.restart(*down)
        if len(down) > 1 or not can_elect:  # After a restart, no replica can show that it is in the in-sync set.
            self._takeover_at = world.now + PATIENCE * world.shape.node_timeout

    def _empty_disk(self, name):
        self.world.wipe(name)
        self.world.stores[name].disk = []

    def _choose(self, names, fault):
        world, name = self.world, self.dice.choice(names)
        self._victim, self._mate = name, next(iter(self._mates_of(name)), "")
        self._voters = [each for each in world.hosts if world.id(each) in world.view(name).voter_list.ids]
        world.note_fault(fault, name)
        return name

    def _mates_of(self, name):
        world = self.world
        return [other for other in world.hosts if other != name and world.shard_of(other) == world.shard_of(name)]

    def repair(self):
        """Take the next step, and yield what is still wrong. All nodes run."""
        if not self._victim:
            return
        if any(map(self.world.is_frozen, self.world.hosts)):
            yield "a node is frozen"
        elif trouble := self._take_over() or self._introduce() or self._forget_former_ids() or self._attach():
            yield trouble
        else:
            self._victim, self._takeover_at = "", float("inf")

    def _take_over(self):
        world = self.world
        if not self._mate or not (primary := world.view(self._mate).my_shard_primary).flags & FAILING:
            return ""
        if world.now >= self._takeover_at:
            if self._is_lone_primary(self._victim):
                self._start_empty(self._victim)
            voters = world.view(self._mate).voter_list.ids
            stopped = [self._victim] if world.id(self._victim) in voters and len(voters) <= 2 else []
            world.crash(*stopped)  # ``check`` always advises that, but with more voters it is not needed.
            heirs = [name for name in world.up() if world.view(name).me.primary == primary.id]
            best = max(heirs, key=lambda name: (world.machine(name).position.term, len(world.stores[name].log)))
            world.note(f"takeover by {best}")
            world.order(best, Failover(takeover=True))
            if stopped:
                world.wait(2 * world.shape.node_timeout)
                world.restart(*stopped)
        return f"the shard of {self._mate} has no primary"

    def _is_lone_primary(self, name):
        """``check`` says that such a node must be stopped, and must not meet the others."""
        world, view = self.world, self.world.view(name)
        return view.me.slots and not any(world.id(other) in view.nodes for other in world.hosts if other != name)

    def _start_empty(self, name):
        self.world.crash(name)
        self._empty_disk(name)
        self.world.restart(name)

    def _introduce(self):
        world, name = self.world, self._victim
        if world.view(name).is_given_up:
            self._start_empty(name)
        for other in world.hosts:
            if world.id(other) not in world.view(name).nodes or world.id(name) not in world.view(other).nodes:
                if not world.view(name).meeting:  # The operator repeats no MEET that waits for a ban.
                    world.meet(name, other)
                return f"{name} and {other} do not know each other"
        return ""

    def _forget_former_ids(self):
        world = self.world
        members, voters = set(map(world.id, world.hosts)), tuple(sorted(map(world.id, self._voters)))
        if world.shape.has_voters and any(world.view(name).voter_list.ids != voters for name in world.hosts):
            if not any(world.machine(name)._core.as_id.change for name in world.hosts):
                world.order(next(name for name in self._voters if name != self._victim), SetVoters(voters))
            return "the vote of a former ID does not pass on"
        gone = [
            (name, node)
            for name in world.hosts
            for node in world.view(name).nodes.values()
            if node.id not in members and not node.flags & HANDSHAKE
        ]
        self._rehome_orphans(gone)
        for name, node in (
            () if any(node.slots or world.view(name).me.primary == node.id for name, node in gone) else gone
        ):
            world.order(name, ForgetNode(node.id))
        return "a former ID is not forgotten" if gone else ""

    def _rehome_orphans(self, gone):
        """The node had left an emptied shard before it lost its ID, and a replica of that shard has not followed it."""
        world = self.world
        for name, node in gone if self._mate else ():
            view, home = world.view(name), world.view(self._mate).my_shard_primary
            if view.me.primary == node.id and not node.slots and home.slots and view.me.shard_id != home.shard_id:
                world.order(name, Replicate(home.id, empty=True))

    def _separate_from_mate(self):
        """In a shard without slots, a primary with an older disk can replicate its own replica. The manual tells the
        operator to attach both to another primary (docs/reliability.md). ``_attach`` moves the second one."""
        world, view = self.world, self.world.view(self._mate)
        is_mutual = view.me.primary == world.id(self._victim) and view.my_shard_primary.primary == view.myself
        if is_mutual and view.assigned == ALL_SLOTS:
            world.order(self._mate, Replicate(view.holder(0), empty=True))

    def _attach(self):
        world, name = self.world, self._victim
        if not self._mate:
            return ""
        self._separate_from_mate()
        primary = world.view(self._mate).my_shard_primary
        if world.shard_of(name) != primary.shard_id:
            world.order(name, Replicate(primary.id, empty=True))
        is_back = world.stores[name].linked or world.stores[self._mate].linked == name
        return "" if is_back and self._mate in self._mates_of(name) else f"{name} does not return to its shard"
