"""An operator who keeps changing the cluster, whether or not all nodes are there."""

from shardkv.cluster.orders import (
    AddSlots,
    BumpEpoch,
    DelSlots,
    Failover,
    ForgetNode,
    Replicate,
    SetSlotStable,
    SetVoters,
)
from shardkv.cluster.phases import Phase
from shardkv.cluster.topology.nodes import HANDSHAKE
from shardkv.resp.replies import OK
from tests.sim.lives.world import MOST_NODES


class Operator:
    """``places`` has the host of each member of the cluster. With ``by_key``, slots move key by key."""

    def __init__(self, world, dice, places, *, by_key=False):
        self.world, self.dice, self.places = world, dice, places
        self.homes = {name: world.shard_of(name) for name in places}  #: the shard in which each node belongs
        self.forgotten = []
        self.moves = {}  #: the running migrations, by slot
        self.is_working = False
        self._by_key = by_key
        self._emptying = ""
        self._joining = {}  #: the new nodes, each with a node of the shard that it is to join
        self._keep_working()

    def _reachable(self):
        return [name for name in self.world.up() if name in self.places and not self.world.is_frozen(name)]

    def _keep_working(self):
        self.world.after(self.dice.uniform(0.1, 0.7), self._keep_working)
        self.moves = {slot: task for slot, task in self.moves.items() if self.world.is_running(task)}
        for name in self._reachable():
            self._finish_changes(name)
        if self._by_key and (self.moves or self._finish_open_slot()):
            return
        if self.is_working and len(self.moves) < 2:
            self._move_a_slot()

    def _finish_open_slot(self):
        """Do what ``fix`` does once all nodes agree. Returns whether a slot may be open."""
        world = self.world
        if len(self._reachable()) < len(self.places) or not world.views_agree():
            return True
        names = {world.id(name): name for name in self.places}
        for name in (name for name in self.places if world.view(name).me.is_primary):
            view = world.view(name)
            moves = [(slot, name, names.get(target)) for slot, target in view.migrating.items()]
            for slot, source, target in moves + [(slot, names.get(view.holder(slot)), name) for slot in view.importing]:
                if source and target:
                    self._start_move(slot, source, target)
                return True
        return False

    def _start_move(self, key, source, target):
        world = self.world
        world.diary.append((world.now, source, f"is told to move slot {key} to {target}"))
        self.moves[key] = (world.move_keys if self._by_key else self._export_slot)(key, source, target)
        world.start(self.moves[key])

    def _export_slot(self, key, source, target):
        """Drop the move if its target is reset before the import begins. That node would keep the slot as a shard of
        its own, as it was told to, and could not return to its former one."""
        world = self.world
        return world.export_slot(key, source, target, lambda: world.shard_of(target) in self.homes.values())

    def _move_a_slot(self):
        world, dice = self.world, self.dice
        sources = [(key, name) for key in world.keys if key not in self.moves for name in world.serving(key)]
        targets = [name for name in self._reachable() if world.view(name).me.is_primary and name not in self._joining]
        targets = [name for name in targets if world.shard_of(name) != self._emptying]
        if sources and targets:
            key, source = dice.choice(
                [each for each in sources if world.shard_of(each[1]) == self._emptying] or sources
            )
            target = dice.choice(targets)
            if world.shard_of(source) != world.shard_of(target) and self._has_replicas(target):
                self._start_move(key, source, target)

    def _has_replicas(self, name):
        """A node that was reset is in a shard of its own, which gets no slots."""
        world = self.world
        is_planned = world.shard_of(name) in self.homes.values()
        return is_planned and len(world.view(name).shard_mates) >= world.shape.min_replicas

    def change_something(self):
        if names := [name for name in self._reachable() if name not in self._joining]:
            changes = [self._fail_over] * 4 + [self._change_voters, self._empty_shard, self._add_shard, self._replace]
            self.dice.choice(changes)(self.dice.choice(names))

    def _fail_over(self, name):
        if self.world.order(name, Failover()) == OK:
            self.world.note(f"failover to {name}")

    def _change_voters(self, name):
        members = [each for each in self.places if each not in self._joining]
        voters = self.dice.sample(members, min(len(members), self.dice.choice([3, 3, 5])))
        if self.world.shape.has_voters and self.world.order(name, SetVoters(tuple(map(self.world.id, voters)))) == OK:
            self.world.note(f"voters {' '.join(voters)}, by {name}")

    def _empty_shard(self, name):
        self._emptying = "" if self._emptying else self.world.shard_of(name)
        self.world.note(f"empty the shard of {name}" if self._emptying else "stop emptying")

    def _add_shard(self, name):
        copies = self.world.shape.copies
        if len(self.places) + copies <= min(MOST_NODES, (self.world.shape.shards + 2) * copies):
            first = self._add_node(self.places[name], None)
            for step in range(1, copies):
                self._add_node((self.places[name] + step) % 3, first)

    def _add_node(self, host, mate):
        world, name = self.world, f"n{len(self.world.hosts)}"
        world.add(name, world.hosts["n0"].settings).disk_seconds = 0.004
        world.note(f"add {name}" + (f" to the shard of {mate}" if mate else " as a new shard"))
        self.places[name], self._joining[name], self.homes[name] = host, mate, world.shard_of(name)
        return name

    def _replace(self, name):
        """Forget a failed node whose shard serves without it, and add another. It will return all the same."""
        world = self.world
        if self._joining or any(world.machine(each)._core.as_id.change for each in world.up()):
            return
        voters = {voter for each in self.places for voter in world.last_view(each).voter_list.ids}
        for primary in sorted({each for key in world.keys for each in world.serving(key)}):
            view = world.view(primary)
            for old in [each for each in self.places if each not in world.up() and world.id(each) not in voters]:
                node, noted = view.nodes.get(world.id(old)), view.in_sync.get(view.me.shard_id)
                if node in view.shard_mates and node.failing and not (noted and noted.names(node.id)):
                    world.note(f"forget {old}")
                    self.forgotten.append(old)
                    self._add_node(self.places.pop(old), primary)
                    return

    def _finish_changes(self, name):
        """Send a node the commands that it has missed, or could not carry out yet."""
        world = self.world
        for old in self.forgotten:
            if world.id(old) in world.view(name).nodes:
                world.order(name, ForgetNode(world.id(old)))
        view = world.view(name)
        members = [each for each in self.places if each not in self._joining]
        if not any(world.id(each) in view.nodes for each in members if each != name):
            world.meet(name, self.dice.choice(members))
        elif name in self._joining and self._is_known(name, members):
            mate = self._joining[name]
            if mate is None or world.hosts[name].disk.me.is_replica:  # The reply to REPLICATE waits for the disk.
                self.homes[name] = world.shard_of(name)
                del self._joining[name]
            elif mate in members and view.me.is_primary:
                world.order(name, Replicate(world.last_view(mate).my_shard_primary.id, empty=True))

    def _is_known(self, name, members):
        """Whether a new node and the running members have stored each other, as ``add-node`` waits for."""
        world = self.world
        mine = world.hosts[name].disk
        for other in (each for each in members if each in world.up()):
            if world.id(name) not in world.hosts[other].disk.nodes or world.id(other) not in mine.nodes:
                if not any(node.flags & HANDSHAKE for node in world.view(name).nodes.values()):
                    world.meet(name, other)
                return False
        return mine.assigned == world.view(name).assigned and world.view(name).state == "ok"

    @property
    def is_busy(self):
        return bool(self.moves or self._joining)

    def assign_free_slots(self, keys):
        """Do what ``fix`` does for the slots of these keys. With the default durability, a successor may lack a slot
        that has arrived in its shard (docs/moving-slots.md)."""
        world, views = self.world, [self.world.view(name) for name in self._reachable()]
        if len(views) < len(self.places) or self.moves or any(view.offers or view.taken for view in views):
            return
        owners = [name for name in self.places if world.machine(name).standing.phase is Phase.SERVING]
        for key in keys:
            if owners and not any(view.me.slots >> key & 1 for view in views):
                world.note(f"fix assigns slot {key} to {owners[0]}")
                world.excused.update(each.value for each in world.operations if each.key == key)
                for order in (DelSlots(((key, key),)), AddSlots(((key, key),)), BumpEpoch()):
                    world.order(owners[0], order)

    def delete_leftovers(self):
        """With the default durability, a successor may have old keys of a slot that it did not see leave."""
        for name in self._reachable():
            for slot in self.world.view(name).importing if self.world.view(name).me.is_primary else ():
                self.world.note(f"delete the leftovers of slot {slot} on {name}")
                self.world.append(name, slot, ())
                self.world.order(name, SetSlotStable(slot))
