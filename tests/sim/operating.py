"""An operator at a simulated cluster whose nodes hold keys: what CLUSTER commands, MIGRATE and ``redis-cli --cluster``
do there, each with the checks that a node makes of it.

Every step that changes something is one ``yield`` of a generator, so that a scenario can end anywhere in between.
"""

from collections.abc import Iterable, Iterator

from shardkv_testing.simulation.hosts import Host
from shardkv_testing.simulation.network import Cluster

from shardkv.cluster.migration.offers import Offer
from shardkv.cluster.orders import (
    AcceptSlots,
    AddSlots,
    AdminCommand,
    BumpEpoch,
    DelSlots,
    DoubtSlots,
    FlushSlots,
    OfferSlots,
    Replicate,
    ResetNode,
    SetSlotImporting,
    SetSlotMigrating,
    SetSlotNode,
    SetSlotStable,
    TakeSlots,
)
from shardkv.errors import ReplyError
from shardkv.resp.replies import OK


def offer(world: Cluster, slots: int, source: str, target: str) -> Offer:
    """Let the target accept an offer of slots, and the source record it."""
    number = world.order(target, AcceptSlots(slots, world.id(source)))
    assert isinstance(number, int), number
    made = Offer(number, slots, world.id(target), world.view(target).me.shard_id)
    assert world.order(source, OfferSlots(made)) == OK
    return made


def doubt(world: Cluster, made: Offer, source: str) -> TakeSlots:
    """Let the source stop serving the offered slots, and return what it then asks of the target."""
    world.until(lambda: world.order(source, DoubtSlots(made)) == OK, 1, "the offer is recorded")
    return TakeSlots(made.slots, world.id(source), made.number, world.view(source).current_epoch)


class Operator:
    """Sends commands. Like redis-cli, it knows only what each node reports about itself."""

    def __init__(self, world: Cluster) -> None:
        self.world = world

    # What nodes hold ------------------------------------------------------------------------------------------------

    def put(self, name: str, slot: int, keys: Iterable[str]) -> None:
        """Have a node hold keys."""
        self.world.hosts[name].keys.setdefault(slot, set()).update(keys)

    def held(self, name: str, slot: int) -> set[str]:
        """The keys of a slot that a node holds, running or not."""
        return self.world.hosts[name].keys.get(slot, set())

    def everywhere(self, slot: int) -> set[str]:
        """The keys of a slot that are anywhere."""
        return set().union(*(self.held(name, slot) for name in self.world.hosts))

    def copy(self) -> None:
        """Bring every replica that can reach its primary up to date."""
        by_id = {self.world.id(name): host for name, host in self.world.hosts.items()}
        for name in self.world.up():
            host = self.world.hosts[name]
            primary = by_id.get(host.following or "")
            if host.following and primary is not None and primary.machine is not None and primary.following is None:
                host.keys = {slot: set(keys) for slot, keys in primary.keys.items()}

    def primaries(self) -> list[str]:
        """The running nodes that report being primaries."""
        return [name for name in self.world.up() if self.world.view(name).me.is_primary]

    def owners(self, slot: int) -> list[str]:
        """The primaries that call a slot their own."""
        return [name for name in self.primaries() if self.world.view(name).me.slots >> slot & 1]

    # Commands -------------------------------------------------------------------------------------------------------

    def order(self, name: str, order: AdminCommand) -> bool:
        """Whether a node accepted a command."""
        return not isinstance(self.world.order(name, order), ReplyError)

    def set_node(self, name: str, slot: int, owner: str) -> bool:
        """CLUSTER SETSLOT slot NODE owner."""
        return self.order(name, SetSlotNode(slot, self.world.id(owner), len(self.held(name, slot))))

    def flush_slots(self, name: str) -> bool:
        """CLUSTER FLUSHSLOTS."""
        return self.order(name, FlushSlots(self._empty(name)))

    def replicate(self, name: str, primary: str) -> bool:
        """CLUSTER REPLICATE."""
        return self.order(name, Replicate(self.world.id(primary), self._empty(name)))

    def reset(self, name: str) -> bool:
        """CLUSTER RESET SOFT, after which a former replica is empty."""
        was_replica = self.world.view(name).me.is_replica
        done = self.order(name, ResetNode(hard=False, empty=self._empty(name)))
        if done and was_replica:
            self.world.hosts[name].keys.clear()
        return done

    def _empty(self, name: str) -> bool:
        return not any(self.world.hosts[name].keys.values())

    def migrate(self, source: str, target: str, slot: int, key: str) -> bool:
        """MIGRATE of one key, with REPLACE."""
        here, there = self.world.view(source), self.world.view(target)
        leaves = here.me.slots >> slot & 1 or (here.me.is_primary and slot in here.importing and here.owner_of(slot))
        enters = there.me.slots >> slot & 1 or (there.me.is_primary and slot in there.importing)
        if not leaves or not enters or here.state != "ok" or there.state != "ok" or key not in self.held(source, slot):
            return False
        self.world.settle(source)  # it waits for the disk before it deletes
        self.put(target, slot, [key])
        self.held(source, slot).discard(key)
        return True

    def revive(self, name: str) -> None:
        """Start a killed node, which finds its keys on its disk."""
        self.world.restart(name)
        host = self.world.hosts[name]
        view = self.world.view(name)
        for slot in [slot for slot in host.keys if view.strays >> slot & 1]:
            del host.keys[slot]
        self.world.load_keys(name, _filled(host))

    # redis-cli --cluster --------------------------------------------------------------------------------------------

    def move(self, slot: int, source: str, target: str, *, cold: bool = False) -> Iterator[str]:
        """A slot of a reshard, or (``cold``) the keys alone."""
        if not cold:
            if not self.order(target, SetSlotImporting(slot, self.world.id(source))):
                return
            yield "importing"
            if not self.order(source, SetSlotMigrating(slot, self.world.id(target))):
                return
            yield "migrating"
        for key in sorted(self.held(source, slot)):
            if not self.migrate(source, target, slot, key):
                return
            yield f"key {key}"
        if not cold:
            for name in (target, source, *(name for name in self.primaries() if name not in (target, source))):
                if not self.set_node(name, slot, target) and name == target:
                    return
                yield f"node at {name}"

    def fix(self, slot: int) -> Iterator[str]:
        """What ``--cluster fix`` does about one slot."""
        filled = sorted(self.primaries(), key=lambda name: -len(self.held(name, slot)))
        owners = self.owners(slot)
        if not owners:
            owner = filled[0]
            yield from self._make_owner(owner, slot)
        else:
            owner = max(owners, key=lambda name: len(self.held(name, slot)))
        for name in owners:
            if name != owner:
                self.order(name, DelSlots(((slot, slot),)))
                yield "deleted"
                self.set_node(name, slot, owner)
                yield "assigned"
                self.order(name, SetSlotImporting(slot, self.world.id(owner)))
                yield "importing"
        if len(owners) > 1:
            self.order(owner, BumpEpoch())
            yield "bumped"
        target = next((name for name in filled if slot in self.world.view(name).importing and name != owner), None)
        if target is not None and slot in self.world.view(owner).migrating:
            yield from self.move(slot, owner, target)
            return
        for name in filled:
            if name != owner and (self.held(name, slot) or slot in self.world.view(name).importing):
                if self.held(name, slot):
                    self.set_node(name, slot, owner)
                    yield "assigned"
                    self.order(name, SetSlotImporting(slot, self.world.id(owner)))
                    yield "importing"
                    yield from self.move(slot, name, owner, cold=True)
                if not self.held(name, slot):
                    self.order(name, SetSlotStable(slot))
                    yield "stable"
        self.order(owner, SetSlotStable(slot))
        yield "stable"

    def _make_owner(self, name: str, slot: int) -> Iterator[str]:
        """One transaction: DELSLOTS, ADDSLOTS, SETSLOT STABLE, BUMPEPOCH."""
        self.order(name, DelSlots(((slot, slot),)))
        self.order(name, AddSlots(((slot, slot),)))
        self.order(name, SetSlotStable(slot))
        self.order(name, BumpEpoch())
        yield "owner"


def _filled(host: Host) -> list[int]:
    return [slot for slot, keys in host.keys.items() if keys]
