"""Scripts on a real node: timeouts, cluster mode and persistent functions."""

import time
from collections.abc import Callable

import pytest

from tests.support.oracle import Redis
from tests.support.processes import Node, wait_for
from tests.support.replication import link_is_up
from tests.support.wire import Client
from tests.support.wire_replies import Refusal

pytestmark = pytest.mark.wire

BUSY = "BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE."
LOOP = "while true do end"


def busy(client: Client) -> bool:
    """Whether the node says that a script is running."""
    reply = client("PING")
    return isinstance(reply, Refusal) and reply.text == BUSY


def test_a_long_script_lets_others_in_and_is_ended_by_one_of_them() -> None:
    with Node(lua_time_limit=100) as node, node.client() as runner, node.client() as other:
        runner.send("EVAL", LOOP, 0)
        runner.send("SET", "after", "it")
        wait_for(lambda: busy(other), what="BUSY")
        with node.client() as late:
            assert busy(late)
            assert late("SET", "a", 1) == Refusal(BUSY)
        assert other("SCRIPT", "KILL") == "OK"
        killed = runner.reply()
        assert isinstance(killed, Refusal)
        assert killed.text.startswith("ERR Script killed by user with SCRIPT KILL... script: ")
        assert runner.reply() == "OK"  # the next pipelined request runs
        assert other.must("GET", "after") == b"it"
        assert "Slow script detected: still in execution after" in node.log


def test_the_rest_of_a_pipeline_waits_for_its_busy_script() -> None:
    """The large replies are sent in the middle of the pipeline, which wakes its client."""
    with Node(busy_reply_threshold=1) as node, node.client() as client:
        client.must("SET", "large", "x" * 40_000)
        echoes = [("ECHO", number) for number in range(100)]
        for reads in range(12, 24):
            slow = ("EVAL", "local at = os.clock() while os.clock() < at + 0.02 do end return 'script'", 0)
            replies = client.pipeline([*[("GET", "large")] * reads, slow, *echoes])
            assert replies[reads:] == [b"script", *(b"%d" % number for number in range(100))]


def test_a_script_that_has_written_ends_with_the_node() -> None:
    with Node(lua_time_limit=50) as node, node.client() as runner, node.client() as other:
        runner.send("EVAL", f"redis.call('set', KEYS[1], 'v') {LOOP}", 1, "key")
        wait_for(lambda: busy(other), what="BUSY")
        refusal = other("SCRIPT", "KILL")
        assert isinstance(refusal, Refusal)
        assert refusal.code == "UNKILLABLE"
        other.send("SHUTDOWN", "NOSAVE")
        wait_for(lambda: node.ended, what="the node ends")


@pytest.mark.parametrize("in_transaction", [False, True])
def test_a_shutdown_keeps_no_write_of_the_script_that_it_ends(in_transaction) -> None:
    script = ("EVAL", f"redis.call('decrby', KEYS[1], 10) {LOOP}", 1, "balance")
    requests = [("MULTI",), ("INCR", "balance"), script, ("INCR", "balance"), ("EXEC",)] if in_transaction else [script]
    with (
        Node(lua_time_limit=50, appendonly="yes", repl_diskless_sync_delay=0, pidfile="node.pid") as node,
        Node(replicaof=(node.host, node.port)) as replica,
        node.client() as runner,
        node.client() as other,
        replica.client() as reader,
    ):
        runner.must("SET", "balance", 100)
        wait_for(lambda: reader("GET", "balance") == b"100", 60, "the replica has synced")
        for request in requests:
            runner.send(*request)
        wait_for(lambda: busy(other), what="BUSY")
        other.send("SHUTDOWN", "NOSAVE")
        assert (node.process.wait(30), (node.folder / "node.pid").exists()) == (0, False)
        wait_for(lambda: not link_is_up(reader), 30, "the replica has read the whole stream")
        assert reader("GET", "balance") == b"100"
        replica.kill()
        with node.restart().client() as client:
            assert client("GET", "balance") == b"100"


def test_a_shutdown_during_a_script_ends_a_forked_debugger() -> None:
    with Node(lua_time_limit=50) as node, node.client() as runner, node.client() as other, node.client() as debugged:
        debugged.must("SCRIPT", "DEBUG", "YES")
        debugged.must("EVAL", "local a = 1\nreturn a", 0)
        runner.send("EVAL", LOOP, 0)
        wait_for(lambda: busy(other), what="BUSY")
        other.send("SHUTDOWN", "NOSAVE")
        assert node.process.wait(30) == 0
        with pytest.raises(ConnectionError):
            debugged("step")


@pytest.mark.parametrize("kind", [Node, Redis])
def test_a_shutdown_that_could_save_half_of_a_script_is_refused(kind) -> None:
    with kind(lua_time_limit=50) as node, node.client() as runner, node.client() as other:
        runner.send("EVAL", LOOP, 0)
        wait_for(lambda: busy(other), what="BUSY")
        for options in (), ("SAVE",), ("NOW", "FORCE"):
            assert other("SHUTDOWN", *options).text == BUSY
        other.must("SCRIPT", "KILL")


def test_a_client_that_goes_while_its_script_runs_is_no_harm() -> None:
    with Node(lua_time_limit=50) as node, node.client() as other:
        with node.client() as runner:
            runner.send("EVAL", "local x = 0 for i = 1, 20000000 do x = x + i end return x", 0)
            wait_for(lambda: busy(other), what="BUSY")
        wait_for(lambda: other("PING") == "PONG", what="the script ends")
        wait_for(lambda: b"connected_clients:1\r\n" in other.must("INFO", "clients"), what="its client is gone")


def test_a_script_is_quick_to_begin_and_leaves_the_node_responsive() -> None:
    with Node(lua_time_limit=100) as node, node.client() as runner, node.client() as other:
        runner.send("EVAL", LOOP, 0)
        wait_for(lambda: busy(other), what="BUSY")
        begun = time.monotonic()
        for _ in range(20):
            assert busy(other)
        assert time.monotonic() - begun < 5
        other.must("SCRIPT", "KILL")
        runner.reply()


# ---- in a cluster

LOCAL = "{a}"  # slot 15495


@pytest.fixture
def half_a_cluster() -> object:
    with Node(cluster_enabled="yes") as node:
        with node.client() as client:
            client.must("CLUSTER", "ADDSLOTSRANGE", 8192, 16383)
            client.must("CONFIG", "SET", "cluster-require-full-coverage", "no")
            wait_for(lambda: b"cluster_state:ok" in client.must("CLUSTER", "INFO"), what="the cluster is up")
        yield node


def error_of(client: Client, script: str, *words: str | int) -> str:
    """The text of the error that a script ends with, without its place."""
    reply = client("EVAL", script, *(words or (0,)))
    assert isinstance(reply, Refusal), reply
    return reply.text.partition(" script: ")[0]


def test_scripts_keep_to_the_slots_of_their_node(half_a_cluster: Node) -> None:
    with half_a_cluster.client() as client:
        assert client("EVAL", "return redis.call('set', KEYS[1], 'v')", 1, "{a}key") == "OK"
        assert error_of(client, "return 1", 1, "b").startswith("CLUSTERDOWN Hash slot not served")
        assert error_of(client, "return 1", 2, "{a}x", "{x}y").startswith("CROSSSLOT ")
        foreign = "ERR Script attempted to access a non local key in a cluster node"
        assert error_of(client, "return redis.call('get', 'b')") == foreign
        assert error_of(client, "return redis.call('mget', '{a}x', '{x}y')") == foreign
        assert error_of(client, "#!lua flags=no-cluster\nreturn 1") == (
            "ERR Can not run script on cluster, 'no-cluster' flag is set."
        )


def test_only_scripts_of_old_may_wander_between_slots(half_a_cluster: Node) -> None:
    wander = "redis.call('set', '{a}x', 1) return redis.call('set', '{x}y', 1)"
    with half_a_cluster.client() as client:
        scattered = "ERR Script attempted to access keys that do not hash to the same slot"
        assert client("EVAL", wander, 0) == "OK"
        assert error_of(client, f"#!lua\n{wander}") == scattered
        assert client("EVAL", f"#!lua flags=allow-cross-slot-keys\n{wander}", 0) == "OK"
        assert error_of(client, "#!lua\nreturn redis.call('set', '{x}y', 1)", 1, "{a}x") == scattered


# ---- persistent functions

LIBRARY = """#!lua name=lasting
redis.register_function{
  function_name = 'double', callback = function(keys, args) return args[1] * 2 end, flags = {'no-writes'}
}"""


@pytest.mark.parametrize("log", ["yes", "no"])
def test_functions_are_there_after_a_restart(log: str) -> None:
    with Node(appendonly=log, save="3600 1") as node:
        with node.client() as client:
            client.must("FUNCTION", "LOAD", LIBRARY)
            assert client.must("FCALL", "double", 0, 21) == 42
        node.restart()
        with node.client() as client:
            assert client.must("FCALL", "double", 0, 21) == 42
            if log == "yes":
                client.must("BGREWRITEAOF")
                wait_for(lambda: b"aof_rewrite_in_progress:0\r\n" in client.must("INFO", "persistence"))
                client.must("FUNCTION", "LOAD", LIBRARY.replace("lasting", "second").replace("double", "twice"))
        if log == "yes":
            node.restart()
            with node.client() as client:
                assert client.must("FCALL", "double", 0, 4) == client.must("FCALL", "twice", 0, 4) == 8


@pytest.mark.diverges
def test_functions_and_what_scripts_did_reach_a_replica() -> None:
    with Node() as primary, Node() as replica, primary.client() as here, replica.client() as there:
        here.must("FUNCTION", "LOAD", LIBRARY)
        there.must("REPLICAOF", primary.host, primary.port)
        wait_for(lambda: b"master_link_status:up" in there.must("INFO", "replication"), what="the link is up")
        assert there.must("FCALL", "double", 0, 3) == 6
        here.must("EVAL", "redis.call('set', KEYS[1], ARGV[1]) redis.call('incr', KEYS[2])", 2, "a", "n", "v")
        here.must("FUNCTION", "DELETE", "lasting")
        here.must("EVAL", "redis.set_repl(redis.REPL_AOF) return redis.call('set', 'mine', 1)", 0)
        here.must("EVAL", "redis.set_repl(redis.REPL_REPLICA) return redis.call('set', 'theirs', 1)", 0)
        wait_for(lambda: there.must("GET", "theirs") == b"1", what="the last write arrives")
        assert there.must("MGET", "a", "n", "mine") == [b"v", b"1", None]
        assert there.must("FUNCTION", "LIST") == []
        refusal = there("EVAL", "return redis.call('set', 'a', 1)", 0)
        assert isinstance(refusal, Refusal)
        assert refusal.text.startswith("READONLY You can't write against a read only replica. script: ")
        assert there("EVAL", "#!lua\nreturn 1", 0) == Refusal("READONLY You can't write against a read only replica.")
        assert there("EVAL", "#!lua flags=no-writes\nreturn redis.call('get', KEYS[1])", 1, "a") == b"v"


def test_a_function_in_a_cluster_stays_within_the_slot_of_its_keys(start_node: Callable[..., Node]) -> None:
    code = "#!lua name=l\nredis.register_function('f', function(_, words) return redis.call(unpack(words)) end)"
    with start_node(cluster_enabled="yes").client() as client:
        client.must("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
        wait_for(lambda: client("SET", "b", "other") == "OK")
        client.must("FUNCTION", "LOAD", code)
        assert client("FCALL", "f", 1, "a", "SET", "{a}1", "own") == "OK"
        for words in ("GET b", "SET b x", "MGET {a}1 b", "MSET a x b x", "RENAME {a}1 b"):
            assert isinstance(client("FCALL", "f", 1, "a", *words.split()), Refusal), words
        assert client("FCALL", "f", 0, "GET", "b") == b"other"
