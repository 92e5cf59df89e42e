"""Takes a node out of a cluster of three shards, and adds it again at once, in each way that operators use.

While the node is out, it must have none of its keys, also after a restart. At the end all nodes must know it, it must
have its shard's current data, and ``check`` must pass. The seed draws the durability, the kind of files, and whether
the restart is a crash. Redis runs without files, because it loads its old keys from them.
"""

import subprocess
from collections import Counter
from contextlib import ExitStack
from dataclasses import dataclass
from itertools import count, islice, product

from shardkv.keyspace.slots import key_slot
from tests.support.any_cluster import OPTIONS, PATIENCE, SLOTS, AnyCluster, ask, place
from tests.support.forks import run_admin
from tests.support.processes import Node, wait_for
from tests.support.wire_replies import Refusal

WAYS_OUT = ("remove-node", "del-node", "SOFT-FORGET", "FORGET-SOFT", "HARD-FORGET", "FORGET-HARD")
WAYS_BACK = ("add-node", "redis-cli", "MEET")
#: The first shard has only so many slots, so that they move quickly.
FEW_SLOTS = 3
KEYS = list(islice((key for number in count() if key_slot(key := b"key%d" % number) < FEW_SLOTS), 6))


@dataclass(frozen=True)
class Sequence:
    """The node is the primary of the first shard, or its replica."""

    votes: bool
    role: str
    way_out: str
    restarts: bool
    way_back: str

    @property
    def meets_a_ban(self):
        return "HARD" not in self.way_out and self.way_back != "add-node"

    def __str__(self):
        words = ["voting"] * self.votes + [self.role, self.way_out] + ["restart"] * self.restarts + [self.way_back]
        return ",".join(words)


SEQUENCES = [
    Sequence(*words) for words in product((True, False), ("primary", "replica"), WAYS_OUT, (True, False), WAYS_BACK)
]


def play(kind, sequence, dice):
    """Run one sequence on a new cluster of this kind of server."""
    options = OPTIONS | {"cluster_node_timeout": 3000}
    if kind is Node:
        options |= dice.choice([{"appendonly": "yes"}, {"appendonly": "yes", "durability": "quorum"}, {}])
        options["cluster_blacklist_ttl"] = 3600 if sequence.way_back == "add-node" else 3  # Our tool never waits.
    with ExitStack() as running:
        story = Story([running.enter_context(kind(**options)) for _ in range(5)], sequence)
        story.form()
        story.write("old")
        story.take_out()
        story.assert_empty()
        if sequence.restarts:
            story.restart(crashes=dice.random() < 0.5)
            story.assert_empty()
        story.write("new")
        story.bring_back()
        story.assert_member()


def id_of(node):
    return ask(node, "CLUSTER", "MYID").decode()


def admin(*words):
    done = run_admin(*words)
    assert done.returncode == 0, done.stdout + done.stderr
    return True


def redis_cli(*words):
    command = ["redis-cli", "--cluster", *map(str, words), "--cluster-yes"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return True


class Story:
    """Three primaries and two replicas."""

    def __init__(self, nodes, sequence):
        self.nodes, self.sequence = nodes, sequence
        self.first, self.contact = nodes[:2]
        self.node = self.first if sequence.role == "primary" else nodes[3]
        self.others = [node for node in nodes if node is not self.node]
        self.is_ours = isinstance(self.node, Node)

    def form(self):
        first, second, third, *replicas = nodes = self.nodes
        for epoch, node in enumerate(nodes, 1):
            ask(node, "CLUSTER", "SET-CONFIG-EPOCH", epoch)
        for node, start, end in ((first, 0, FEW_SLOTS), (second, FEW_SLOTS, SLOTS // 2), (third, SLOTS // 2, SLOTS)):
            ask(node, "CLUSTER", "ADDSLOTSRANGE", start, end - 1)
        for node, other in product(nodes, nodes):
            if node.port < other.port:
                ask(node, "CLUSTER", "MEET", other.host, other.port)
        for replica, primary in zip(replicas, (second if self.node is first else first, third), strict=True):
            self._replicate(replica, primary)
        AnyCluster(nodes).settle()
        if self.is_ours:
            voters = [second, third, self.node if self.sequence.votes else nodes[4]]
            admin("voters", place(second), *map(place, voters), "--yes")
            self._await_health()

    @staticmethod
    def _replicate(replica, primary):
        wait_for(lambda: ask(replica, "CLUSTER", "REPLICATE", id_of(primary)), PATIENCE)

    def _await_health(self):
        wait_for(lambda: admin("check", place(self.contact)), PATIENCE)

    def write(self, value):
        for key in KEYS:
            wait_for(lambda key=key: ask(self._owner_of(key_slot(key)), "SET", key, value), PATIENCE)

    def _owner_of(self, slot):
        port = next(run[2][1] for run in ask(self.contact, "CLUSTER", "SLOTS") if run[0] <= slot <= run[1])
        return next(node for node in self.nodes if node.port == port)

    def _reshard(self, source, target, slots):
        words = ("--cluster-from", id_of(source), "--cluster-to", id_of(target), "--cluster-slots", slots)
        wait_for(lambda: redis_cli("check", place(self.contact)), PATIENCE)
        redis_cli("reshard", place(self.contact), *words)
        wait_for(lambda: redis_cli("check", place(self.contact)), PATIENCE)

    def take_out(self):
        node, way, name = self.node, self.sequence.way_out, id_of(self.node)
        wait_for(lambda: ask(node, "DBSIZE") == len(KEYS), PATIENCE)
        if self.is_ours:
            ask(node, "SAVE")
        if way == "remove-node":
            admin("remove-node", place(self.contact), place(node), "--yes")
            return
        if node is self.first:
            self._reshard(node, self.contact, FEW_SLOTS)
        if way == "del-node":
            redis_cli("del-node", place(self.contact), name)
            return
        for step in way.split("-"):
            if step == "FORGET":
                for other in self.others:
                    ask(other, "CLUSTER", "FORGET", name)
            else:
                ask(node, "CLUSTER", "RESET", step)

    def restart(self, *, crashes):
        self.node.kill() if crashes else self.node.terminate()
        self.node.start()

    def assert_empty(self):
        with self.node.client() as client:
            view = client.must("CLUSTER", "NODES").decode()
            assert (client.must("DBSIZE"), view.count("\n"), client.must("CLUSTER", "SLOTS")) == (0, 1, []), view
            assert all(isinstance(client("GET", key), Refusal) for key in KEYS)

    def bring_back(self):
        node, contact, way = self.node, self.contact, self.sequence.way_back
        is_replica = node is not self.first
        if way == "add-node":
            admin("add-node", place(node), place(contact), *["--replica-of", place(self.first)] * is_replica, "--yes")
        elif way == "redis-cli":
            role = ["--cluster-slave", "--cluster-master-id", id_of(self.first)] * is_replica
            redis_cli("add-node", place(node), place(contact), *role)
        else:
            ask(node, "CLUSTER", "MEET", contact.host, contact.port)
            if is_replica:
                self._replicate(node, self.first)

    def assert_member(self):
        node, name = self.node, id_of(self.node).encode()
        wait_for(lambda: all(name in ask(other, "CLUSTER", "NODES") for other in self.others), PATIENCE, "its return")
        if node is self.first:
            self._take_slots_back()
        AnyCluster(self.nodes).settle()
        with node.client() as client:
            client.must("READONLY")
            wait_for(lambda: [client("GET", key) for key in KEYS] == [b"new"] * len(KEYS), PATIENCE, "equal data")
            assert client.must("DBSIZE") == len(KEYS)
        self._await_health()

    def _take_slots_back(self):
        """redis-cli moves the lowest slots of a source, which are those that it has got from the node."""
        wait_for(lambda: b"cluster_state:ok" in ask(self.node, "CLUSTER", "INFO"), PATIENCE)
        for source, slots in Counter(map(self._owner_of, range(FEW_SLOTS))).items():
            self._reshard(source, self.node, slots)
