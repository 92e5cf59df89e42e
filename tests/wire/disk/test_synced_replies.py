"""Under ``appendfsync always``, only what could reveal an unsynced write waits for the disk, also when that fails."""

from contextlib import ExitStack

import psutil
import pytest

from tests.support.formed_clusters import addresses, admin
from tests.support.processes import Node, wait_for
from tests.support.replication import link_to, replication
from tests.support.stalling_node import StallingNode
from tests.support.wire import request
from tests.support.wire_replies import Refusal

pytestmark = pytest.mark.wire


@pytest.fixture
def node():
    with StallingNode(repl_diskless_sync_delay=0) as node, node.client() as client:
        client.must("MSET", "old", 1, "key", "before")
        yield node


@pytest.fixture
def connect(node):
    with ExitStack() as stack:
        yield lambda: stack.enter_context(node.client())


def send_and_await_append(node, client, *words):
    """The last word must be new to the AOF."""
    client.send(*words)
    wait_for(lambda: any(words[-1].encode() in log.read_bytes() for log in node.folder.glob("*/*.incr.aof")))


def assert_silent(bystander, *clients):
    """The bystander's requests take several rounds, in which the others would have been answered."""
    for _ in range(3):
        assert bystander.must("GET", "old") == b"1"
    assert not any(client.pending() for client in clients)


@pytest.mark.parametrize(
    "revealing",
    [("GET", "key"), ("MGET", "old", "key"), ("DBSIZE",), ("EVAL", "return redis.call('GET', 'key')", 0)],
    ids=lambda words: words[0],
)
def test_a_stalled_sync_holds_only_the_replies_that_could_reveal_its_write(node, connect, revealing):
    writer, reader, bystander = connect(), connect(), connect()
    with node.disk("stalled"):
        send_and_await_append(node, writer, "SET", "key", "after")
        reader.send_bytes(request(*revealing) + request("PING"))
        assert bystander.must("PING") == "PONG"
        assert bystander.must("LCS", "old", "old") == b"1"
        assert_silent(bystander, writer, reader)
    assert writer.reply() == "OK"
    assert reader.reply() in (b"after", [b"1", b"after"], 2)
    assert reader.reply() == "PONG"


def test_a_blocked_client_and_a_subscriber_wait_for_the_write_that_wakes_them(node, connect):
    writer, blocked, subscriber, bystander = connect(), connect(), connect(), connect()
    writer.must("CONFIG", "SET", "notify-keyspace-events", "KA")
    subscriber.must("SUBSCRIBE", "__keyspace@0__:jobs")
    blocked.send("BLPOP", "jobs", 0)
    wait_for(lambda: replication(bystander, "clients")["blocked_clients"] == "1")
    with node.disk("stalled"):
        send_and_await_append(node, writer, "RPUSH", "jobs", "first job")
        assert_silent(bystander, writer, blocked, subscriber)
    assert blocked.reply() == [b"jobs", b"first job"]
    assert subscriber.reply()[2] == b"rpush"


def test_one_sync_serves_all_clients_that_have_come_during_the_last_one(node, connect):
    clients = [connect() for _ in range(200)]
    with node.disk("stalled"):
        for number, client in enumerate(clients):
            send_and_await_append(node, client, "SET", "key", f"<{number}>")
        before = node.syncs
    assert [client.reply() for client in clients] == ["OK"] * 200
    assert node.syncs - before <= 3  # The AOF's periodic fsync and the journal's emptying may follow.


def test_a_client_that_has_closed_its_side_gets_the_replies_that_have_waited(node, connect):
    client = connect()
    with node.disk("stalled"):
        send_and_await_append(node, client, "SET", "key", "after")
        client.socket.shutdown(1)
        assert_silent(connect(), client)
    assert client.reply() == "OK"


def test_a_protocol_error_closes_the_connection_after_the_replies_that_have_waited(connect):
    client = connect()
    client.send_bytes(request("SET", "key", "after") + b"*x\r\n")
    assert client.reply() == "OK"
    assert client.reply() == Refusal("ERR Protocol error: invalid multibulk length")
    assert client.hung_up()


@pytest.mark.parametrize("state", ["stalled", "full"])
def test_a_timestamp_in_the_aof_holds_up_no_read(node, connect, state):
    writer, bystander = connect(), connect()
    writer.must("CONFIG", "SET", "aof-timestamp-enabled", "yes")
    with node.disk(state):
        writer.send("SET", "key", "after")
        wait_for(lambda: "No space left" in node.log or b"after" in next(node.folder.glob("*/*.incr.aof")).read_bytes())
        assert_silent(bystander, writer)
    assert writer.reply() == "OK"


@pytest.mark.parametrize(
    ("state", "reason"), [("full", "No space left on device"), ("unsyncable", "Input/output error")]
)
def test_a_failing_disk_holds_its_write_refuses_others_and_recovers_by_itself(node, connect, state, reason):
    writer, other, subscriber = connect(), connect(), connect()
    subscriber.must("SUBSCRIBE", "news")
    with node.disk(state):
        writer.send_bytes(request("SET", "key", "after") + request("PING"))
        wait_for(lambda: reason in node.log)
        assert replication(other, "persistence")["aof_last_write_status"] == "err"
        for words in ("SET", "new", 1), ("GET", "key"), ("KEYS", "*"):
            assert other(*words) == Refusal(f"MISCONF Errors writing to the AOF file: {reason}")
        assert other.must("PUBLISH", "news", "hello") == 1
        assert subscriber.reply()[2] == b"hello"
        assert_silent(other, writer)
    assert (writer.reply(), writer.reply()) == ("OK", "PONG")
    wait_for(lambda: other("SET", "new", 1) == "OK")
    node.kill()
    node.start()
    assert connect().must("MGET", "key", "new") == [b"after", b"1"]


def test_a_failing_disk_does_not_hold_pfcount(node, connect):
    writer, reader = connect(), connect()
    writer.must("PFADD", "visitors", "a", "b")
    with node.disk("full"):
        writer.send("SET", "key", "after")
        wait_for(lambda: "No space left" in node.log)
        assert reader.must("PFCOUNT", "visitors") == 2


def test_a_write_that_the_disk_never_gets_is_not_acknowledged_when_the_aof_ends(node, connect):
    writer, operator = connect(), connect()
    with node.disk("full"):
        writer.send("SET", "key", "after")
        wait_for(lambda: "No space left" in node.log)
        operator.must("CONFIG", "SET", "appendonly", "no")
        assert writer.hung_up()
        assert operator.must("INCR", "old") == 2


def test_a_replica_acknowledges_only_what_is_on_its_disk(node, connect):
    with Node(save="", repl_diskless_sync_delay=0) as primary, primary.client() as client:
        link_to(primary, connect())
        assert client.pipeline([("SET", "old", 1), ("WAIT", 1, 0)]) == ["OK", 1]
        with node.disk("stalled"):
            assert client.pipeline([("SET", "key", "after"), ("WAIT", 1, 1200)]) == ["OK", 0]
        assert client.must("WAIT", 1, 0) == 1


def test_a_replica_with_a_full_disk_stops_following_until_there_is_room(node, connect):
    with Node(save="", repl_diskless_sync_delay=0) as primary, primary.client() as client:
        link_to(primary, replica := connect())
        assert client.pipeline([("SET", "old", 1), ("WAIT", 1, 0)]) == ["OK", 1]
        with node.disk("full"):
            wait_for(lambda: client.must("INCR", "count") and "Not following the primary" in node.log)
            assert replica.must("GET", "old") == b"1"
        count = client.must("INCR", "count")
        assert client.must("WAIT", 1, 0) == 1
        assert int(replica.must("GET", "count")) == count


def test_a_replica_that_ignores_disk_errors_serves_what_its_disk_lacks(node, connect):
    with Node(save="", repl_diskless_sync_delay=0) as primary, primary.client() as client:
        link_to(primary, replica := connect())
        replica.must("CONFIG", "SET", "replica-ignore-disk-write-errors", "yes")
        assert client.pipeline([("SET", "old", 1), ("WAIT", 1, 0)]) == ["OK", 1]
        (subscriber := connect()).must("CONFIG", "SET", "notify-keyspace-events", "KA")
        subscriber.must("SUBSCRIBE", "__keyspace@0__:later")
        with node.disk("full"):
            client.must("SET", "key", "after")
            wait_for(lambda: "No space left" in node.log)
            client.must("SET", "later", 1)
            assert subscriber.reply()[2] == b"set"
            assert replica.must("MGET", "key", "later") == [b"after", b"1"]
            assert client.must("WAIT", 1, 100) == 0
        assert client.must("WAIT", 1, 0) == 1


@pytest.mark.parametrize("durability", ["local", "quorum"])
def test_a_primary_whose_sync_hangs_hands_over(durability):
    options = {"cluster_enabled": "yes", "cluster_node_timeout": 2000, "repl_diskless_sync_delay": 0}
    with ExitStack() as stack:
        nodes = [stack.enter_context(StallingNode(durability=durability, **options)) for _ in range(3)]
        admin("create-cluster", *addresses(nodes), "--replicas", 2, "--yes")
        writer, *replicas = (stack.enter_context(node.client()) for node in nodes)
        wait_for(lambda: writer.pipeline([("SET", "key", "before"), ("WAIT", 2, 100)]) == ["OK", 2])
        with nodes[0].disk("stalled"):
            writer.send("SET", "key", "after")
            wait_for(lambda: any(replica("SET", "new", 1) == "OK" for replica in replicas), 20)
            assert not writer.pending()


def test_a_primary_that_hands_over_for_a_full_disk_disconnects_the_waiting_writers():
    options = {"cluster_enabled": "yes", "cluster_node_timeout": 2000, "repl_diskless_sync_delay": 0}
    with ExitStack() as stack:
        nodes = [stack.enter_context(StallingNode(durability="quorum", **options)) for _ in range(3)]
        admin("create-cluster", *addresses(nodes), "--replicas", 2, "--yes")
        writer = stack.enter_context(nodes[0].client(timeout=60))
        wait_for(lambda: writer.pipeline([("SET", "key", "before"), ("WAIT", 2, 100)]) == ["OK", 2])
        with nodes[0].disk("full"):
            writer.send("SET", "key", "after")
            with pytest.raises(ConnectionError):
                writer.reply()


def test_a_write_waits_for_its_append_also_while_fsyncs_are_paused(node, connect):
    writer, other = connect(), connect()
    other.must("CONFIG", "SET", "no-appendfsync-on-rewrite", "yes", "rdb-key-save-delay", 60_000_000)
    other.must("BGSAVE")
    with node.disk("full"):
        writer.send("SET", "key", "after")
        wait_for(lambda: "No space left" in node.log)
        assert other("GET", "key").code == "MISCONF"
        assert not writer.pending()
    other.must("BGSAVE", "CANCEL")
    assert writer.reply() == "OK"


def test_writes_are_refused_after_the_first_rewrite_has_failed(node, connect):
    client = connect()
    client.must("CONFIG", "SET", "appendonly", "no", "rdb-key-save-delay", 60_000_000)
    client.must("CONFIG", "SET", "appendonly", "yes")
    wait_for(lambda: psutil.Process(node.pid).children())
    psutil.Process(node.pid).children()[0].kill()
    wait_for(lambda: "rewrite terminated with error" in node.log)
    assert client("SET", "key", "after").text.startswith("MISCONF The AOF cannot be begun")
    client.must("CONFIG", "SET", "rdb-key-save-delay", 0)
    for child in psutil.Process(node.pid).children():
        child.kill()
    wait_for(lambda: client("SET", "key", "after") == "OK", 30)
