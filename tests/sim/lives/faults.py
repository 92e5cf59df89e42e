"""Faults that overlap. Each ends at its own time, at once or much later."""

from itertools import count, product

from shardkv.cluster.orders import Failover

NODE_FAULTS = ("crash", "crash", "crash", "freeze", "slow disk", "starve")
NETWORK_FAULTS = ("cut", "cut", "mute", "deaf", "fray", "no stream", "lag", "lag")
REPLICA_FAULTS = ("failover", "force", "late snapshot")


class Faults:
    """``places`` has the host of each member of the cluster, and ``lengths`` are in node timeouts. With ``is_local``,
    a fault strikes no more than one host."""

    def __init__(
        self,
        world,
        dice,
        places,
        kinds=NODE_FAULTS + NETWORK_FAULTS,
        *,
        lengths=(0.02, 0.3, 1, 1, 2, 2, 4, 8),
        is_local=False,
    ):
        self.world, self.dice, self.places = world, dice, places
        self._kinds, self._lengths, self._is_local = kinds, lengths, is_local
        self._cuts = {}  #: by fault, the senders and receivers between which nothing passes
        self._crashed = {}  #: by node, its fault
        self._numbers = count()

    def strike(self, near=None):
        """Strike a node, its host, or a few nodes. ``near`` is one of them."""
        dice, names = self.dice, list(self.places)
        first = near if near in names else dice.choice(names)
        host = [name for name in names if self.places[name] == self.places[first]]
        several = [first] if self._is_local else sorted({first, *dice.sample(names, 2)})
        victims = dice.choice([host, host, [first], [first], several])
        timeouts = dice.choice(self._lengths) * dice.uniform(1, 1.5)
        self._begin(dice.choice(self._kinds), victims, timeouts * self.world.shape.node_timeout)

    def ambush(self):
        """Strike just as a node takes slots, gives them away, votes, or changes its role or its copy."""

        def on_milestone(name):
            if self.dice.random() < 0.4:
                self.world.on_milestone = lambda name: None
                self.world.after(self.dice.choice([0, 0.004, 0.008, 0.05]) * self.dice.uniform(1, 2), self.strike, name)

        self.world.on_milestone = on_milestone

    def restart_everything(self):
        self._begin("crash", list(self.places), self.dice.uniform(0.1, 2))

    def _begin(self, kind, victims, seconds):
        world, number = self.world, next(self._numbers)
        world.note_fault(kind, f"{' '.join(victims)} for {seconds:.2f} s")
        rest = [name for name in world.hosts if name not in victims]
        if kind == "fray":  # Only some of the other nodes are out of reach.
            rest = self.dice.sample(rest, len(rest) * 2 // 3)
            world.note(f"from {' '.join(rest)}")
        for name in victims:
            if kind == "starve":
                processor = world.hosts[name].processor or world.share_processor([name], 0)
                processor.seconds_per_event = self.dice.uniform(0.01, 0.2)
                world.after(seconds, setattr, processor, "seconds_per_event", 0)
            elif kind == "crash" and name in world.up():
                world.crash(name)
                self._crashed[name] = number
                world.after(seconds + self.dice.random() * 0.3, self._start, name, number)
            elif kind == "freeze":
                world.freeze(name, seconds)
            elif kind == "no stream":
                world.no_stream_until[name] = world.now + seconds
            elif kind in ("failover", "force") and name in world.up():
                world.tell(name, Failover(force=kind == "force"))
            elif kind == "late snapshot":
                world.send_snapshot(name, seconds)
            elif kind == "lag":
                world.lags_until[name] = world.now + seconds
            elif kind == "slow disk":
                world.hosts[name].disk_seconds = min(seconds / 4, 1.5)
                world.after(seconds, setattr, world.hosts[name], "disk_seconds", 0.004)
        for other in rest:  # A partition does not end towards all nodes at once.
            outgoing = product(victims, [other]) if kind in ("cut", "fray", "mute") else ()
            incoming = product([other], victims) if kind in ("cut", "fray", "deaf") else ()
            self._cuts[number, other] = [*outgoing, *incoming]
            world.after(seconds * self.dice.uniform(1, 1.3), self._reconnect, (number, other))
        self._reconnect(None)

    def _start(self, name, number):
        if self._crashed.get(name) == number:
            del self._crashed[name]
            self.world.note(f"start {name}")
            self.world.restart(name)

    def _reconnect(self, fault):
        self._cuts.pop(fault, None)
        self.world.cuts = dict.fromkeys(pair for pairs in self._cuts.values() for pair in pairs)

    def heal(self):
        """End all partitions, and start all nodes with their old files. The other faults end by themselves."""
        self.world.on_milestone = lambda name: None
        self.world.wait(0.2)
        self.world.note("heal")
        self.world.no_stream_until.clear()
        self.world.lags_until.clear()
        self._cuts.clear()
        self._reconnect(None)
        for name, number in list(self._crashed.items()):
            self._start(name, number)
            self.world.wait(self.dice.random() * 0.2)
