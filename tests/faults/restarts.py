"""Checks that every replica equals its primary after any restart.

    python -m tests.faults.restarts [--seed N] [--minutes M] [--snapshots]

A round has writes of all types in several databases, a few events, a restart, and more writes. No client writes between
the events and the restart, because the next write would hide many faults. Replication is asynchronous here, so a
restart may lose writes, but it must lose the same ones on every copy.
"""

import argparse
import secrets
import time
from random import Random

from shardkv_testing.process import wait_for_start

import shardkv
from shardkv.keyspace.slots import key_slot
from tests.support import copies
from tests.support.processes import shows_crash, wait_for
from tests.support.replication import replication
from tests.support.wire import Client

from .crossings.workload import DEFINITIONS, TAGS, Workload

PATIENCE = 60
DATABASES = 3
#: No node is replaced for being slow.
OPTIONS = {"cluster_node_timeout": 30_000, "cluster_databases": DATABASES, "repl_ping_replica_period": 3600}
#: Writes whose result depends on the layout in memory, on the clock or on chance.
UNPREDICTABLE = (
    "SADD $k:set a b c $w $n; SPOP $k:set; SORT $k:set BY $k:none* ALPHA STORE $k:sorted",
    "SET $k:short $w PX $n; HSETEX $k:fields PX $n FIELDS 1 $w 1",
    "XGROUP CREATE $k:log g 0 MKSTREAM; XADD $k:log * f $w; XADD $k:log * f $v; XREADGROUP GROUP g $w STREAMS $k:log >",
    "XREADGROUP GROUP g $w STREAMS $k:log 0; XAUTOCLAIM $k:log g $v $n 0; XTRIM $k:log MAXLEN ~ 3",
    "XTRIM $k:log MINID ~ $far ACKED",
)


class Run:
    """Two shards with a replica each, which persist with the AOF or with snapshots."""

    def __init__(self, seed, *, snapshots=False):
        self.rng, self.snapshots = Random(seed), snapshots
        self.workload = Workload(self.rng)
        persistence = {"save": "3600 1"} if snapshots else {"appendonly": True}
        self.cluster = shardkv.Cluster(2, 1, stream_node_max_entries=2, repl_timeout=7200, **OPTIONS | persistence)

    def play(self, events, restart):
        """One round."""
        self.write()
        for event in events:
            event(self)
            self.settle()
        restart(self)
        self.settle()
        self.write()
        self.compare()

    def write(self):
        """Random writes, whose errors do not matter."""
        for tag in self.rng.sample(TAGS, len(TAGS)):
            requests = self.workload.requests(self.rng.choice(DEFINITIONS))
            requests.append(["SELECT", self.rng.randrange(DATABASES)])
            for _ in range(8):
                requests += self.workload.write(tag)
                requests += self.workload.requests(self.rng.choice(UNPREDICTABLE), f"{{{tag}}}")
            with connect(self.cluster.primary_of(tag)) as client:
                client.pipeline(requests[-self.rng.randrange(20, len(requests) + 20) :])

    def settle(self):
        self.cluster.wait_until_ok(PATIENCE)

    def compare(self):
        def is_compared():
            results = copies.compare_copies(self.cluster.nodes)
            return len(results) == 2 and not any(result.failure for result in results)

        wait_for(is_compared, PATIENCE, "both replicas are compared")
        assert not copies.differences, copies.differences
        assert not any(shows_crash(node.log) or "CRITICAL" in node.log for node in self.cluster.nodes)

    def any_node(self):
        return self.rng.choice(self.cluster.nodes)

    def any_shard(self):
        """A primary and its replica."""
        replica = self.rng.choice([node for node in self.cluster.nodes if not node.is_primary])
        port = replica.request("ROLE")[2]
        return next(node for node in self.cluster.nodes if node.port == port), replica


def connect(node):
    return Client(node.host, node.port, timeout=PATIENCE)


def _info(node, section):
    with connect(node) as client:
        return replication(client, section)


def _wait_for_child(node):
    states = ("aof_rewrite_in_progress", "aof_rewrite_scheduled", "rdb_bgsave_in_progress")
    wait_for(lambda: {_info(node, "persistence")[state] for state in states} == {"0"}, PATIENCE)


# ---- events


def backup(run):
    """A snapshot is sent, so the primary's next write selects its database again."""
    with connect(run.any_shard()[0]) as client:
        client.must("REPLCONF", "rdb-only", 1)
        client.send("SYNC")
        while client.socket.recv(1 << 16):
            pass


def rewrite(run):
    node = run.any_node()
    _wait_for_child(node)
    node.config["aof-use-rdb-preamble"] = run.rng.choice(["yes", "no"])
    node.request("BGSAVE" if run.snapshots else "BGREWRITEAOF")
    _wait_for_child(node)


def failover(run):
    replica = run.any_shard()[1]
    replica.request("CLUSTER", "FAILOVER")
    wait_for(lambda: replica.is_primary, PATIENCE)


def eviction(run):
    primary = run.any_shard()[0]
    limit = int(_info(primary, "memory")["used_memory"]) - 20_000
    primary.request("CONFIG", "SET", "maxmemory-policy", "allkeys-random", "maxmemory", limit)
    primary.request("CONFIG", "SET", "maxmemory", 0)


def _tag_to_move(run):
    tag = run.rng.choice(TAGS)
    source = run.cluster.primary_of(tag)
    return tag, source, next(node for node in run.cluster.nodes if node.is_primary and node is not source)


def migration(run):
    tag, _, target = _tag_to_move(run)
    run.cluster.reshard(tag, target)


# ---- restarts


def _start_again(run, nodes):
    for node in run.rng.sample(nodes, len(nodes)):
        node.begin()
    for node in nodes:
        wait_for_start(node.answers, PATIENCE)


def one_crashes(run):
    node = run.any_node()
    node.kill()
    _start_again(run, [node])


def shard_stops(run):
    """The replica stops first, so the primary resumes as the primary."""
    primary, replica = run.any_shard()
    for node in (replica, primary):
        node.terminate(PATIENCE)
    _start_again(run, [primary, replica])


def file_is_edited(run):
    """An operator removes a mistake from the AOF of one node, or the node loses its snapshot."""
    shard = primary, replica = run.any_shard()
    _wait_for_child(edited := run.rng.choice(shard))
    tag = next(tag for tag in map(str, range(99)) if primary.has_taken(key_slot(tag.encode())))
    with connect(primary) as client:
        client.pipeline([["SET", tag, "right"], ["SET", tag, "wrong"], ["INCR", f"{{{tag}}}n"], ["WAIT", 1, 0]])
    for node in (replica, primary):
        node.terminate(PATIENCE)
    for path in edited.folder.glob("appendonlydir/*.incr.aof"):
        path.write_bytes(path.read_bytes().replace(b"$5\r\nwrong\r\n", b"$5\r\nright\r\n"))
    (edited.folder / "dump.rdb").unlink(missing_ok=True)
    _start_again(run, [primary, replica])


def role_changes_during_loading(run):
    """A primary crashes while it imports a slot. Its successor gets the slot, and it learns both while it loads. It
    must keep the slot's keys when it takes over again."""
    tag, source, target = _tag_to_move(run)
    slot = key_slot(tag.encode())
    heir = next(node for node in run.cluster.nodes if node.request("ROLE")[:3] == ["slave", target.host, target.port])
    source.request("SET", f"{{{tag}}}moved", 1)
    source.request("DEBUG", "SLOTMIGRATION", "PREVENT-PAUSE", 1)
    source.request("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", target.id)
    wait_for(lambda: "streaming" in source.request("CLUSTER", "GETSLOTMIGRATIONS")[0], PATIENCE)
    with connect(target) as client:
        own = next(tag for tag in map(str, range(99)) if target.has_taken(key_slot(tag.encode())))
        client.pipeline([["SETRANGE", own, 0, "x" * 200_000]] * 50 + [["DEL", own], ["WAIT", 1, 0]])  # slow to load
    _wait_for_child(target)
    target.request("SAVE")
    target.kill()
    source.request("DEBUG", "SLOTMIGRATION", "PREVENT-PAUSE", 0)
    heir.request("CLUSTER", "FAILOVER", "FORCE")
    wait_for(lambda: heir.is_primary, PATIENCE)
    run.settle()
    run.cluster.reshard(tag, heir)
    target.options["key-load-delay"] = 1000
    _start_again(run, [target])
    del target.options["key-load-delay"]
    wait_for(lambda: not target.is_primary, PATIENCE)
    run.settle()
    target.request("CLUSTER", "FAILOVER")
    wait_for(lambda: target.is_primary, PATIENCE)
    run.settle()
    assert target.request("GET", f"{{{tag}}}moved") == "1"


EVENTS = (backup, rewrite, failover, eviction, migration)
RESTARTS = (shard_stops, one_crashes, file_is_edited, role_changes_during_loading)


def main() -> None:
    """Play random rounds until the time is over, or one fails."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=secrets.randbits(32))
    parser.add_argument("--minutes", type=float, default=3)
    parser.add_argument("--snapshots", action="store_true", help="without the AOF")
    chosen = parser.parse_args()
    print(f"--seed {chosen.seed}", flush=True)
    run, end = Run(chosen.seed, snapshots=chosen.snapshots), time.monotonic() + 60 * chosen.minutes
    with run.cluster:
        while time.monotonic() < end:
            events, restart = run.rng.choices(EVENTS, k=run.rng.randrange(3)), run.rng.choice(RESTARTS)
            print(*(step.__name__ for step in (*events, restart)), flush=True)
            run.play(events, restart)
    print("The copies were equal after every restart.")


if __name__ == "__main__":
    main()
