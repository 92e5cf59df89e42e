"""The handover of slots between real nodes, stopped at each of its steps by a relay in front of the target."""

import socket
import threading
from contextlib import contextmanager, suppress
from itertools import cycle

import pytest

import shardkv
from shardkv.errors import ReplyError
from shardkv.keyspace.slots import key_slot
from tests.support.processes import wait_for
from tests.support.slot_changes import ask, begin, finish, hidden_keys, says, sides, state
from tests.support.wire import Client
from tests.support.writers import Writer
from tests.wire.admin.curing import assert_cured

pytestmark = pytest.mark.wire

SLOT = key_slot(b"b")
LIBRARY = "#!lua name=counters\nredis.register_function('bump', function(keys) return redis.call('INCR', keys[1]) end)"
#: The requests of a handover. The source sends the second while writes are paused.
STEPS = [(word, is_reply) for word in (b"ACCEPT", b"FUNCTIONS", b"TAKE") for is_reply in (False, True)]


class Relay:
    """Passes on the connections to a node. It holds back the request that has ``word``, or the reply to it."""

    def __init__(self, port):
        self.listener, self._port = socket.create_server(("127.0.0.1", 0)), port
        self.word, self.is_reply = None, False
        self.reached, self.resumed = threading.Event(), threading.Event()
        self._held_side = None
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self):
        with suppress(OSError):
            while True:
                threading.Thread(target=self._connect, args=(self.listener.accept()[0],), daemon=True).start()

    def _connect(self, near):
        with suppress(OSError), near, socket.create_connection(("127.0.0.1", self._port)) as far:
            requests = threading.Thread(target=self._carry, args=(near, far), daemon=True)
            requests.start()
            self._carry(far, near)
            requests.join()

    def _carry(self, sender, receiver):
        with suppress(OSError):
            while data := sender.recv(1 << 20):
                if self.word and b"\r\n%b\r\n" % self.word in data:
                    self._held_side = receiver if self.is_reply else sender
                if sender is self._held_side:
                    self.reached.set()
                    self.resumed.wait()
                receiver.sendall(data)
        with suppress(OSError):
            receiver.shutdown(socket.SHUT_WR)


def announce_port(source, target, port, replicas):
    """The target's replicas connect anew, and cannot take over until they are back in the in-sync set."""
    ask(target, f"CONFIG SET cluster-announce-port {port}")
    wait_for(lambda: f":{port}@" in ask(source, "CLUSTER NODES"), 30)
    facts = f"master_port:{port}", "master_link_status:up", "durability_in_sync:1"
    for replica in replicas:
        wait_for(lambda replica=replica: all(says(replica, "INFO replication", fact) for fact in facts), 30)
        wait_for(lambda: says(target, "INFO replication", f"durability_copies_in_sync:{1 + len(replicas)}"), 30)


@contextmanager
def stopped_at(source, target, word, *, is_reply=False, replicas=()):
    """Move the slot, and hold the handover at a step for as long as the block runs. ``replicas``: the target's."""
    relay = Relay(target.port)
    with relay.listener:
        announce_port(source, target, relay.listener.getsockname()[1], replicas)
        begin(source, target, "b")
        announce_port(source, target, target.port, replicas)
        relay.word, relay.is_reply = word, is_reply
        ask(source, "DEBUG SLOTMIGRATION PREVENT-PAUSE 0")
        try:
            assert relay.reached.wait(30), ask(source, "CLUSTER GETSLOTMIGRATIONS")
            yield
        finally:
            relay.resumed.set()
            relay.listener.shutdown(socket.SHUT_RDWR)


@pytest.fixture
def pair():
    """Two primaries, of which the first is the only voter and so serves without the second."""
    options = {"cluster_node_timeout": 3000, "cluster_require_full_coverage": "no"}
    with shardkv.Cluster(shards=2, replicas=0, **options) as cluster:
        source, target = sides(cluster, "b")
        ask(source, f"SET b 1; CLUSTER SETVOTERS {source.id}")
        wait_for(lambda: all("cluster_voters:1" in ask(node, "CLUSTER INFO") for node in (source, target)), 30)
        yield source, target


def test_a_take_that_comes_after_the_withdrawal_changes_nothing(pair):
    source, target = pair
    with stopped_at(source, target, b"TAKE"):
        wait_for(lambda: state(source) == "failed", 30)
        assert ask(source, "INCR b") == 2
    wait_for(lambda: state(target) == "failed" and not hidden_keys(target.request), 30)
    assert (ask(source, "GET b"), says(target, "GET b", "MOVED")) == ("2", True)


@pytest.mark.parametrize("end", ["answer", pytest.param("forget", marks=pytest.mark.extended)])
def test_slots_in_doubt_are_refused_until_the_target_answers_or_is_forgotten(pair, end):
    source, target = pair
    target_id = target.id
    with Client(source.host, source.port) as worker, stopped_at(source, target, b"TAKE"):
        target.pause()
        for request in ("BLPOP {b}jobs 0", "GET b", "INCR b", "FLUSHALL", "EVAL return 1 b"):
            assert worker(*request.split()).text.startswith("TRYAGAIN A slot is changing its owner")
        assert ask(source, "SET {06S}elsewhere 1") == "OK"
        assert f"cluster_slots_in_doubt:{SLOT}-{SLOT}={target_id}" in ask(source, "CLUSTER INFO")
        with pytest.raises(ReplyError, match="can lose writes"):
            ask(source, f"CLUSTER SETSLOT {SLOT} STABLE")
        if end == "forget":
            target.kill()
            wait_for(lambda: ",fail " in ask(source, "CLUSTER NODES"), 30)
            assert_cured(source, "in-doubt")
        else:
            target.resume()
        wait_for(lambda: worker("GET", "b") == b"1", 30)


@pytest.mark.extended
def test_a_target_that_refuses_writes_gets_no_keys_and_causes_no_pause(pair):
    source, target = pair
    ask(target, "CONFIG SET min-replicas-to-write 1")
    ask(source, f"CLUSTER MIGRATESLOTS SLOTSRANGE {SLOT} {SLOT} NODE {target.id}")
    wait_for(lambda: hidden_keys(target.request) or state(source) != "connecting", 30)
    assert says(source, "CLUSTER GETSLOTMIGRATIONS", "takes no writes: NOREPLICAS")
    assert ask(source, "GET b") == "1"


def test_a_target_that_is_suspected_for_a_moment_gets_another_offer():
    """The source's replica cannot leave the in-sync set, so the offer waits for it even after it has failed."""
    options = {"durability": "quorum", "min_replicas_to_write": 1, "cluster_replica_no_failover": "yes"}
    with shardkv.Cluster(cluster_node_timeout=2000, **options) as cluster:
        source, target = cluster.primary_of("b"), cluster.primary_of("a")
        [replica] = cluster.replicas_of(source)
        wait_for(lambda: says(source, "SET b 1", "OK"), 30)
        replica.pause()
        wait_for(lambda: says(source, "CLUSTER NODES", "slave,fail"), 30)
        ask(source, f"CLUSTER MIGRATESLOTS SLOTSRANGE {SLOT} {SLOT} NODE {target.id}")
        wait_for(lambda: " offers " in (source.folder / "nodes.conf").read_text(), 30)
        ask(target, f"DEBUG PARTITION {source.id}")
        wait_for(lambda: "Keeping 1 slot(s)" in source.log, 30)
        ask(target, "DEBUG PARTITION")
        replica.resume()
        wait_for(lambda: state(source) in ("success", "failed"), 30)
        assert state(source) == "success", source.log
        wait_for(lambda: says(target, "TYPE b", "string"), 30)
        assert ask(target, "GET b") == "1"


def test_moved_keys_leave_no_trace_on_the_old_shard():
    options = {"cluster_node_timeout": 30_000, "notify_keyspace_events": "EA", "save": "3600 1"}
    with shardkv.Cluster(shards=2, replicas=1, **options) as cluster:
        source, target = sides(cluster, "b")
        [replica] = cluster.replicas_of(source)
        source.request("FUNCTION", "LOAD", LIBRARY)
        ask(source, "SET b 1 EX 1000; WAIT 1 30000; SAVE")
        with Client(source.host, source.port) as first, Client(replica.host, replica.port) as second:
            for listener in (first, second):
                listener.must("PSUBSCRIBE", "__keyevent@0__:*")
            begin(source, target, "b")
            wait_for(lambda: hidden_keys(target.request))
            assert ask(target, f"CLUSTER COUNTKEYSINSLOT {SLOT}") == 0
            assert "cluster_slot_migration_active_tasks:1" in ask(target, "CLUSTER INFO")
            finish(source)
            wait_for(lambda: "stats_active_trim_completed:1" in ask(source, "CLUSTER INFO"))
            ask(source, "SET {06S}last 1")
            assert first.read()[3] == second.read()[3] == b"{06S}last"
        assert ask(target, "FCALL bump 1 b") == 2
        ask(target, "DEL b")
        replica.kill()
        ask(source, f"CLUSTER SETVOTERS FORCE {source.id}; CLUSTER FORGET {replica.id}; CLUSTER SAVECONFIG")
        source.kill()
        source.restart()
        wait_for(lambda: says(source, "CLUSTER INFO", "trim_completed:1"), 30)
        assert (ask(source, "KEYS *"), "[" in ask(source, "CLUSTER NODES")) == ([], False)


def count(client, numbers):
    assert isinstance(client("RPUSH", "{b}list", numbers[0]), int)
    return numbers


@contextmanager
def counting(cluster):
    """A client writes to the slot during the block. In the end its owner has each acknowledged write once."""
    ports = cycle([node.port for node in cluster.nodes])
    with Writer(lambda: Client("127.0.0.1", next(ports)), count, pause=0.002) as writer:
        yield writer
        writer.goes_on()
    pushed = list(map(int, ask(cluster.primary_of("b"), "LRANGE {b}list 0 -1")))
    assert sorted(pushed) == sorted({*pushed, *writer.numbers})


@pytest.mark.extended
@pytest.mark.parametrize("durability", ["quorum", "local"])
def test_a_slot_moves_there_and_straight_back(durability):
    options = {"durability": durability, "cluster_node_timeout": 30_000}
    with shardkv.Cluster(shards=2, replicas=1, **options) as cluster, counting(cluster):
        source, target = sides(cluster, "b")
        for _ in range(10):
            ask(source, f"CLUSTER MIGRATESLOTS SLOTSRANGE {SLOT} {SLOT} NODE {target.id}")
            wait_for(lambda source=source: state(source) == "success", 30)
            source, target = target, source


@pytest.mark.long
@pytest.mark.parametrize("victim", [0, 1], ids=["source", "target"])
@pytest.mark.parametrize("fault", ["kill", "pause"])
@pytest.mark.parametrize(("durability", "replicas"), [("quorum", 1), ("local", 0)])
def test_no_write_is_lost_whenever_a_side_fails(durability, replicas, fault, victim):
    """With replicas the victim is replaced. Without them it comes back once the others have found it failed."""
    options = {"durability": durability, "appendonly": "yes", "cluster_node_timeout": 1500}
    with shardkv.Cluster(shards=3, replicas=replicas, **options) as cluster, counting(cluster) as writer:
        cluster.primary_of("b").request("FUNCTION", "LOAD", LIBRARY)
        for word, is_reply in STEPS:
            source = cluster.primary_of("b")
            target, third = [node for node in cluster.nodes if node.is_primary and node is not source]
            failing = (source, target)[victim]
            successors = cluster.replicas_of(failing)
            with stopped_at(source, target, word, is_reply=is_reply, replicas=cluster.replicas_of(target)):
                getattr(failing, fault)()
            wait_for(lambda third=third: ",fail " in ask(third, "CLUSTER NODES"), 30)
            for successor in successors:
                wait_for(lambda node=successor: says(node, "ROLE", "master"), 30)
            failing.restart() if fault == "kill" else failing.resume()
            cluster.wait_until_ok()
            writer.goes_on()
            wait_for(lambda: all(map(is_at_rest, cluster.nodes)), 60)


def is_at_rest(node):
    is_in_sync = not says(node, "INFO replication", "durability_in_sync:0")
    return is_in_sync and says(node, "CLUSTER INFO", "active_tasks:0") and not hidden_keys(node.request)
