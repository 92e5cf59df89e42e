"""Everything at once: six hosts, and faults that begin and end by themselves while clients write and read.

``python -m tests.faults.storm [--seconds N] [--seed N] [--server shardkv|quorum|redis]``. Nodes are killed, frozen,
partitioned in both directions or in one, restarted and told to fail over, up to three of them at a time. Slots move
between them, and now and then all lose their power. Clients live on the nodes' hosts, too. It exits with 1 if a shardkv
with ``durability quorum`` has lost an acknowledged write or violated linearizability.
"""

import argparse
import heapq
import random
import sys
import threading
import time
from collections.abc import Callable
from contextlib import ExitStack

from tests.support.namespaces import Network, why_not
from tests.support.processes import Server, wait_for

from .kinds import KINDS
from .load import Load
from .registers import Registers
from .slot_moves import close_slots, move_slot
from .world import NODE_TIMEOUT_MS, TAGS, World

SIDES = tuple(f"host{number}" for number in range(6))
AT_ONCE = 0.5  # of the nodes, at most
CALM = 1.0  # node timeouts between two faults, at most
LONGEST = 4.0  # node timeouts that a fault lasts, at most

Undo = Callable[[], object]


def _stall(server: Server) -> None:
    """Stop a node for so short a time that it only leaves the in-sync set, if another replica is faster."""
    server.pause()
    time.sleep(0.2)
    server.resume()


class Storm:
    """Injects faults at times and on nodes chosen by ``rng``."""

    def __init__(
        self, world: World, network: Network | None, rng: random.Random, *, moves_whole: bool, moves: bool = True
    ) -> None:
        """``moves``: migrate slots; ``moves_whole``: atomically, too. Without a ``network`` there is no partition."""
        self._moves_slots, self._moves_whole = moves, moves_whole
        self._moves: list[threading.Thread] = []
        self._moving = {tag: threading.Lock() for tag in TAGS}
        self._world = world
        self._network = network
        self.rng = rng
        self._under_way: list[tuple[float, int, Server, Undo]] = []
        self.counted: dict[str, int] = {}

    def rage(self, seconds: float) -> None:
        """Runs for the given time, and leaves all nodes running and connected."""
        timeout = NODE_TIMEOUT_MS / 1000
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            time.sleep(self.rng.uniform(0, CALM * timeout))
            self._end_until(time.monotonic())
            hit = {server for *_, server, _ in self._under_way}
            spared = [server for server in self._world.servers if server not in hit]
            if not hit and self.rng.random() < 0.1:
                self._cut_the_power()
            elif self._moves_slots and self.rng.random() < 0.35:
                self.move_a_slot(whole=self._moves_whole and self.rng.random() < 0.5)
            elif len(hit) < len(self._world.servers) * AT_ONCE:
                server = self.rng.choice(spared)
                self._begin(self.rng.choice([*self._faults(server)]), server, self.rng.uniform(0, LONGEST * timeout))
        self._end_until(float("inf"))
        for move in self._moves:
            move.join()

    def _end_until(self, moment: float) -> None:
        while self._under_way and self._under_way[0][0] <= moment:
            heapq.heappop(self._under_way)[3]()

    def strike(self, name: str, server: Server, seconds: float) -> None:
        """One fault, from its beginning to its end."""
        self._begin(name, server, seconds)
        time.sleep(seconds)
        self._end_until(float("inf"))

    def _faults(self, server: Server) -> dict[str, tuple[Undo, Undo]]:
        side, network = self._world.side_of(server), self._network
        faults: dict[str, tuple[Undo, Undo]] = {
            "killed": (server.kill, lambda: self._world.start(server)),
            "ended in good order": (server.terminate, lambda: self._world.start(server)),
            "frozen": (server.pause, server.resume),
            "stalled": (lambda: _stall(server), lambda: None),
            "told to take over": (lambda: self._tell(server, "CLUSTER", "FAILOVER"), lambda: None),
            "told to rewrite its AOF": (lambda: self._tell(server, "BGREWRITEAOF"), lambda: None),
        }
        if network is not None:
            faults["cut off"] = (lambda: network.cut(side), lambda: network.heal(side))
            faults["muted"] = (lambda: network.mute(side), lambda: network.unmute(side))
        return faults

    def _begin(self, name: str, server: Server, lasts: float) -> None:
        begin, end = self._faults(server)[name]
        self.count(name)
        begin()
        heapq.heappush(self._under_way, (time.monotonic() + lasts, sum(self.counted.values()), server, end))

    def _tell(self, server: Server, *words: str) -> None:
        try:
            with server.client(timeout=1.0) as client:
                client(*words)  # it may refuse
        except OSError:
            pass  # it may be out of reach for its peers, and busy

    def move_a_slot(self, *, whole: bool) -> threading.Thread:
        """Begin a migration in a thread."""
        self.count("slot moved as a whole" if whole else "slot moved key by key")
        rng = random.Random(self.rng.random())
        tag = rng.choice(TAGS)

        def work() -> None:
            with self._moving[tag]:  # Two clients that move one slot to different targets split its keys, as in Redis.
                move_slot(self._world.servers, tag, rng, whole=whole)

        self._moves.append(threading.Thread(target=work))
        self._moves[-1].start()
        return self._moves[-1]

    def _cut_the_power(self) -> None:
        self.count("all without power")
        for server in self._world.servers:
            server.kill()
        for server in self._world.servers:
            self._world.start(server)

    def count(self, name: str) -> None:
        """Count a fault for the report."""
        self.counted[name] = self.counted.get(name, 0) + 1


def run(kind: str, seed: int, seconds: float) -> bool:
    """Whether a kind of cluster kept its guarantees. Prints the results."""
    server, options = KINDS[kind]
    with ExitStack() as stack:
        network = stack.enter_context(Network(*SIDES))
        world = stack.enter_context(World(server, network, SIDES, appendfsync="always", **options))
        storm = Storm(world, network, random.Random(seed), moves_whole=kind != "redis")
        load = stack.enter_context(Load(world.addresses, TAGS))
        places = ("right", "right", "right", *SIDES)
        with Registers(world.addresses, TAGS, seed, network, places) as registers:
            storm.rage(seconds)
            try:
                wait_for(world.settled, 90, "the cluster is whole again")
                close_slots(world.servers[0], by_redis=kind == "redis")
            except AssertionError as failure:  # as Redis Cluster may need more help than its tool gives
                print(f"{kind:8} seed {seed}, {seconds:g} s: not judged, for it did not recover: {failure}", flush=True)
                return False
            time.sleep(1.0)
        load.close()
        done, lost = sum(len(shard.acknowledged) for shard in load.shards), sum(load.lost().values())
        count, wrong = registers.judge()
    answered = sum(operation.ended < float("inf") for operation in registers.operations)
    faults = ", ".join(f"{name} {times}" for name, times in sorted(storm.counted.items()))
    print(
        f"{kind:8} seed {seed}, {seconds:g} s: {done} acknowledged, {lost} lost; "
        f"{len(wrong)} of {count} registers contradict themselves ({answered} answers); faults: {faults}",
        flush=True,
    )
    for why in wrong[:5]:
        print(f"    {why}", flush=True)
    return not (lost or wrong)


def main() -> int:
    """Runs the servers in turn, under the same storm."""
    parser = argparse.ArgumentParser(prog="python -m tests.faults.storm", description=__doc__)
    parser.add_argument("--seconds", type=float, default=120.0, help="how long the faults go on (120)")
    parser.add_argument("--seed", type=int, default=random.SystemRandom().randrange(1 << 32))
    parser.add_argument("--server", choices=list(KINDS), help="only this one")
    chosen = parser.parse_args()
    if why_not():
        print(f"left out: {why_not()}")
        return 0
    kept = {kind: run(kind, chosen.seed, chosen.seconds) for kind in KINDS if chosen.server in (None, kind)}
    return 0 if kept.get("quorum", True) else 1


if __name__ == "__main__":
    sys.exit(main())
