"""With ``single_endpoint``, any node of a cluster behaves like one server. The protocol is tested in ``tests/sim``."""

import socket
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing

import pytest
import redis
from shardkv_testing.cluster import Cluster

from tests.support.forks import run_admin
from tests.support.processes import wait_for
from tests.support.wire import Client, request
from tests.support.wire_replies import NULL_ARRAY, Push, Refusal
from tests.wire.proxy.spread_keys import A, B, C, text_of

pytestmark = pytest.mark.wire

PASSWORD = "secret"
#: The INFO field that counts the clients blocked on a node's keys through transactions.
WAITERS = "cross_shard_waiters"
Connect = Callable[..., Client]


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    options = {"requirepass": PASSWORD, "masterauth": PASSWORD, "cluster_node_timeout": 15_000}
    with Cluster(shards=3, replicas=1, single_endpoint=True, busy_reply_threshold=50, **options) as cluster:
        yield cluster


@pytest.fixture
def connect(cluster: Cluster) -> Iterator[Connect]:
    """Connects to a node of the emptied cluster: 0 to 2 are the primaries of B, C and A, the others their replicas."""
    with ExitStack() as stack:

        def client(number: int = 0, resp3: bool = False) -> Client:
            made = stack.enter_context(Client(cluster.nodes[number].host, cluster.nodes[number].port))
            made.must("HELLO", 3 if resp3 else 2, "AUTH", "default", PASSWORD)
            return made

        client().must("FLUSHALL")
        yield client
    wait_for(lambda: all(fact(cluster, number, "cross_shard_locked_keys") == 0 for number in range(3)))


def fact(cluster: Cluster, number: int, name: str) -> int:
    return int(cluster.nodes[number].request("INFO").partition(f"{name}:")[2].split()[0])


def test_a_transaction_may_select_databases_and_use_its_connection(connect: Connect) -> None:
    client = connect(1)
    queued = [("SET", A, 1), ("SELECT", 5), ("MSET", A, 2, B, 3), ("CLIENT", "SETNAME", "ada"), ("DBSIZE",)]
    assert client.pipeline([("MULTI",), *queued, ("EXEC",)])[-1] == ["OK", "OK", "OK", "OK", 2]
    assert client("MGET", A, B) == [b"2", b"3"]
    assert client("CLIENT", "GETNAME") == b"ada"
    assert client("COPY", A, C, "DB", 0) == 1
    client.must("SWAPDB", 0, 5)
    assert client("MGET", A, B, C) == [b"1", None, b"2"]


def test_a_value_keeps_its_expiry_when_it_changes_shards(connect: Connect) -> None:
    client = connect()
    client.must("HSET", A, "field", 1, "other", 2)
    client.must("HEXPIRE", A, 5000, "FIELDS", 1, "field")
    client.must("EXPIRE", A, 9000)
    client.must("RENAME", A, C)
    assert client("EXISTS", A) == 0
    assert 8000 < client("TTL", C) <= 9000
    assert 4000 < client("HTTL", C, "FIELDS", 1, "field")[0] <= 5000


def test_commands_of_modules_span_shards(connect: Connect) -> None:
    client = connect(4)
    client.must("JSON.MSET", A, "$", '{"n":1}', B, "$", '{"n":2}')
    assert client("JSON.MGET", A, C, B, "$.n") == [b"[1]", None, b"[2]"]
    client.must("DEL", A, B)
    for key in (A, B, C):
        client.must("CMS.INITBYDIM", key, 100, 3)
        client.must("CMS.INCRBY", key, "item", 2)
    client.must("CMS.MERGE", C, 2, A, B)
    assert client("CMS.QUERY", C, "item") == [4]
    assert text_of(client("TS.CREATERULE", A, B, "AGGREGATION", "avg", 10)).startswith("CROSSSLOT")


@pytest.mark.parametrize(("number", "resp3"), [(0, False), (1, True), (5, False)])
def test_a_transaction_defines_and_queries_an_index_on_all_shards(connect: Connect, number: int, resp3: bool) -> None:
    client, search = connect(number, resp3), ("FT.SEARCH", "index", "@n:[2 9]", "NOCONTENT", "SORTBY", "n")
    writes = [("HSET", key, "n", n) for n, key in enumerate((A, B, C), 1)]
    queued = [("FT.CREATE", "index", "SCHEMA", "n", "NUMERIC"), *writes, search, ("DEL", B), search]
    *_, before, _, after = client.pipeline([("MULTI",), *queued, ("EXEC",)])[-1]
    assert after == client(*search) != before
    client.must("HSET", B, "n", 2)
    assert before == client(*search)
    assert connect(2)("EVAL", "return redis.call(unpack(ARGV))", 0, *search) == [2, b"b", b"c"]
    assert client.pipeline([("MULTI",), ("FT.DROPINDEX", "index", "DD"), ("DBSIZE",), ("EXEC",)])[-1] == ["OK", 0]
    assert "no such index" in text_of(client.pipeline([("MULTI",), search, ("EXEC",)])[-1][0]).lower()


def test_a_query_in_a_transaction_finds_only_what_its_user_may_read(connect: Connect) -> None:
    client = connect(0)
    client.must("ACL", "SETUSER", "reader", "on", ">word", "~a", "~b", "+@all")
    for key in (A, B, C):
        client.must("TS.CREATE", key, "LABELS", "kind", "all")
    query = ("TS.QUERYINDEX", "kind=all")
    assert client.pipeline([("MULTI",), query, ("EXEC",)])[-1] == [[b"a", b"b", b"c"]]
    client.must("AUTH", "reader", "word")
    assert client.pipeline([("MULTI",), query, ("EXEC",)])[-1] == [client(*query)] != [[b"a", b"b", b"c"]]


@pytest.mark.parametrize("number", [0, 2, 3])
def test_a_watched_key_of_any_shard_aborts_the_transaction(connect: Connect, number: int) -> None:
    client, other = connect(number), connect(1)
    for changed, expected in ((A, NULL_ARRAY), (B, NULL_ARRAY), ("unwatched", [1, 1])):
        client.must("WATCH", A)
        client.must("WATCH", B)
        other.must("SET", changed, 1)
        assert client.pipeline([("MULTI",), ("INCR", C), ("INCR", "d"), ("EXEC",)])[-1] == expected


def test_a_client_may_watch_keys_in_several_databases(connect: Connect) -> None:
    client, other = connect(0), connect(1)
    for changed, expected in ((A, NULL_ARRAY), ("unwatched", [1, 1])):
        assert client.pipeline([("SELECT", 0), ("WATCH", A), ("SELECT", 1), ("WATCH", A)]) == ["OK"] * 4
        other.must("SET", changed, 1)
        assert client.pipeline([("MULTI",), ("INCR", C), ("INCR", "d"), ("EXEC",)])[-1] == expected


def test_a_replica_discards_a_transaction_for_the_same_reason_as_a_primary(connect: Connect) -> None:
    assert "previous errors" in text_of(connect(3).pipeline([("MULTI",), ("SET", A, 1), ("SET",), ("EXEC",)])[-1])


LAST_WORDS = [("MSET", A, 1, B, 1, C, 1), ("MULTI",), ("INCR", A), ("INCR", C), ("EXEC",), ("INCR", A), ("INCR", B)]


@pytest.mark.parametrize("number", [0, 3])
def test_a_client_that_has_finished_sending_gets_its_replies(connect: Connect, number: int) -> None:
    client = connect(number)
    client.send_bytes(b"".join(request(*words) for words in [*LAST_WORDS, ("BLPOP", "d", "f", 0)]))
    client.socket.shutdown(socket.SHUT_WR)
    assert [client.reply() for _ in LAST_WORDS][-3:] == [[2, 2], 3, 2]
    assert client.socket.recv(1) == b""
    assert connect().pipeline([("RPUSH", "d", 1), ("LLEN", "d")]) == [1, 1]


def test_the_requests_of_a_client_that_leaves_at_once_are_run(connect: Connect) -> None:
    client, other = connect(0), connect(1)
    client.send_bytes(b"".join(request(*words) for words in LAST_WORDS))
    client.close()
    wait_for(lambda: other("MGET", A, B, C) == [b"3", b"2", b"2"])


def test_a_client_that_leaves_does_not_wait_long_for_a_shard(cluster: Cluster, connect: Connect) -> None:
    client, other = connect(0), connect(0)
    client.must("CLIENT", "SETNAME", "leaving")
    cluster.pause(cluster.nodes[2])
    try:
        client.send("MSET", A, 1, B, 1)
        client.close()
        wait_for(lambda: b"leaving" not in other.must("CLIENT", "LIST"))
    finally:
        cluster.nodes[2].resume()
    assert other("MGET", A, B) == [None, None]


@pytest.mark.parametrize("first", [[], [("INCR", "{a}1")] * 2], ids=["fast path", "Python"])
def test_an_ordered_pipeline_does_not_overtake_a_request_that_waits(
    cluster: Cluster, connect: Connect, first: list[tuple]
) -> None:
    client, other, paused = connect(0), connect(0), connect(1)
    other.must("CONFIG", "SET", "cluster-proxy-ordered-pipelines", "yes")
    paused.must("CLIENT", "PAUSE", 60_000, "WRITE")
    try:
        requests = [*first, ("SET", C, 1), ("SET", B, 1), ("SET", A, 1), ("INCR", C), ("GET", C)]
        client.send_bytes(b"".join(request(*words) for words in requests))
        wait_for(lambda: fact(cluster, 1, "blocked_clients") == 1)
        assert (other("GET", B), other("GET", A)) == (None, None)
        paused.must("CLIENT", "UNPAUSE")
        assert [client.read() for _ in requests][-5:] == ["OK", "OK", "OK", 2, b"2"]
    finally:
        paused.must("CLIENT", "UNPAUSE")
        other.must("CONFIG", "SET", "cluster-proxy-ordered-pipelines", "no")


def test_scripts_and_functions_use_keys_that_they_do_not_declare(connect: Connect) -> None:
    client = connect(5)
    code = "for i = 1, 50 do redis.call('incrby', 'n' .. i % 7, i) end return redis.call('mget', 'n0', 'n1')"
    expected = [b"%d" % sum(range(first, 51, 7)) for first in (0, 1)]
    assert client("EVALSHA", client.must("SCRIPT", "LOAD", code), 0) == expected
    body = "redis.call('set', args[1], math.random(1, 1)) return redis.call('append', keys[1], 'x')"
    client.must(
        "FUNCTION", "LOAD", "REPLACE", f"#!lua name=lib\nredis.register_function('f', function(keys, args) {body} end)"
    )
    client = connect(0)
    assert client("FCALL", "f", 1, A, C) == 1
    assert client("MGET", A, C) == [b"x", b"1"]
    assert "read-only scripts" in text_of(client("EVAL_RO", "return redis.call('del', 'a', 'c')", 0))
    assert text_of(client("EVALSHA", "f" * 40, 2, A, B)).startswith("NOSCRIPT")
    scan = """local at, n = '0', 0
        repeat local page = redis.call('scan', at, 'count', 2) at, n = page[1], n + #page[2] until at == '0'
        return n"""
    assert client("EVAL", scan, 0) == 9


def test_scripts_wait_for_other_shards_side_by_side_and_at_any_depth(connect: Connect) -> None:
    code = """local function add() return redis.call('incr', KEYS[2]) end
        local inside = coroutine.wrap(function() coroutine.yield(add()) end)()
        local _, refused = pcall(function() add() redis.call('lpop', KEYS[2]) end)
        return {inside, (string.gsub('x', '.', add)), type(refused) == 'table' and refused.err or refused}"""
    clients = [connect(0) for _ in range(12)]
    for _ in range(3):  # from its 17th run on, it takes no token
        for number, client in enumerate(clients):
            client.send("EVAL", code, 2, f"{{b}}{number}", f"{{a}}{number}")
        for number, client in enumerate(clients):
            first, last, error = client.reply()
            assert (first, last, error[:9]) == (1, b"3", b"WRONGTYPE")
            client.must("DEL", f"{{a}}{number}")


def test_a_script_that_does_not_end_leaves_other_keys_alone_and_can_be_killed(
    cluster: Cluster, connect: Connect
) -> None:
    looping, other, locked_out = connect(0), connect(1), connect(1)
    looping.send("EVAL", "redis.call('set', KEYS[2], 1) while true do end", 2, B, A)
    wait_for(lambda: fact(cluster, 2, "cross_shard_locked_keys"))
    locked_out.send("GET", A)
    assert other("MSET", "{b}other", 1, "{a}other", 2) == "OK"
    assert other("GET", "{a}other") == b"2"  # over the connection that the waiting request was sent on first
    assert not locked_out.pending()
    wait_for(lambda: other("SCRIPT", "KILL") == "OK")
    assert "killed" in text_of(looping.reply())
    assert locked_out.reply() == b"1"


def test_a_node_outlives_a_client_that_leaves_just_before_the_owner_of_its_locked_key_is_lost() -> None:
    options = {"single_endpoint": True, "busy_reply_threshold": 50, "cluster_node_timeout": 15_000}
    with Cluster(shards=3, replicas=0, **options) as cluster, ExitStack() as stack:
        first, proxy, owner = cluster.nodes
        looping, leaving, other = (stack.enter_context(Client(each.host, each.port)) for each in (first, proxy, proxy))
        number, owner_id = leaving("CLIENT", "ID"), owner.request("CLUSTER", "MYID")
        looping.send("EVAL", "redis.call('set', KEYS[2], 1) while true do end", 2, B, A)
        wait_for(lambda: fact(cluster, 2, "cross_shard_locked_keys"))
        leaving.send("GET", A)
        wait_for(lambda: fact(cluster, 2, "blocked_clients"))
        leaving.close()
        other.must("CLUSTER", "FORGET", owner_id)
        wait_for(lambda: not other("CLIENT", "LIST", "ID", number))
        other.send("SHUTDOWN", "NOSAVE")
        wait_for(lambda: "ready to exit" in proxy.log)
        assert "Traceback" not in proxy.log


def test_a_script_that_keeps_to_its_key_can_be_killed_through_any_node(connect: Connect) -> None:
    looping, other = connect(0), connect(4)
    other.must("SELECT", 7)
    name = looping.must("SCRIPT", "LOAD", "redis.call('get', KEYS[1]) while true do end")
    looping.send("EVALSHA", name, 1, A)
    wait_for(lambda: isinstance(other("GET", A), Refusal))
    assert text_of(other("GET", A)).startswith("BUSY")
    assert other("SCRIPT", "KILL") == "OK"
    assert "killed" in text_of(looping.reply())


@pytest.mark.long
def test_check_reports_keys_that_stay_locked(cluster: Cluster, connect: Connect) -> None:
    looping, other = connect(0), connect(1)
    looping.send("EVAL", "redis.call('set', KEYS[2], 1) while true do end", 2, B, A)
    wait_for(lambda: fact(cluster, 2, "cross_shard_oldest_lock_ms") >= 3000)
    checked = run_admin("check", f"127.0.0.1:{cluster.nodes[1].port}", "--password", PASSWORD)
    other.must("SCRIPT", "KILL")
    assert checked.returncode == 1
    assert f"it waits for 127.0.0.1:{cluster.nodes[2].port}, which has slot 15495" in " ".join(checked.stdout.split())


def test_blocked_clients_are_served_in_order_of_arrival(cluster: Cluster, connect: Connect) -> None:
    requests = [
        ("BLPOP", B, A, 0),
        ("BLPOP", A, 0),
        ("BLMOVE", A, C, "LEFT", "LEFT", 0),
        ("BLMPOP", 0, 2, "f", A, "LEFT"),
    ]
    waiting = [connect(number) for number in (0, 1, 3, 1)]
    for count, (client, words) in enumerate(zip(waiting, requests, strict=True), 1):
        client.send(*words)
        wait_for(lambda count=count: fact(cluster, 2, "blocked_clients") + fact(cluster, 2, WAITERS) == count)
    pusher = connect(2)
    assert pusher.pipeline([("RPUSH", A, 1, 2, 3, 4, 5), ("LRANGE", A, 0, -1)]) == [5, [b"5"]]
    assert [client.reply() for client in waiting] == [[b"a", b"1"], [b"a", b"2"], b"3", [b"a", [b"4"]]]


def test_a_blocked_client_times_out_is_unblocked_or_leaves(cluster: Cluster, connect: Connect) -> None:
    client, other = connect(3), connect(3)
    assert client("BRPOP", A, B, 0.05) is NULL_ARRAY
    number = client.must("CLIENT", "ID")
    client.send("BRPOP", A, C, 0)
    wait_for(lambda: fact(cluster, 1, WAITERS) == 1)
    assert other("CLIENT", "UNBLOCK", number, "ERROR") == 1
    assert text_of(client.reply()).startswith("UNBLOCKED")
    wait_for(lambda: fact(cluster, 1, WAITERS) == 0)
    assert other.pipeline([("RPUSH", C, "kept"), ("LPOP", C)]) == [1, b"kept"]
    other.must("XADD", A, "1-1", "old", 1)
    client.send("XREAD", "BLOCK", 0, "STREAMS", C, A, "$", "$")
    wait_for(lambda: fact(cluster, 1, WAITERS) == 1)
    other.must("XADD", A, "2-1", "new", 2)
    assert client.reply() == [[b"a", [[b"2-1", [b"new", b"2"]]]]]
    wait_for(lambda: fact(cluster, 1, WAITERS) == 0)
    client.send("BRPOP", B, C, 0)
    wait_for(lambda: fact(cluster, 1, WAITERS) == 1)
    client.close()
    wait_for(lambda: fact(cluster, 1, WAITERS) == 0)
    assert other.pipeline([("RPUSH", C, 1), ("LLEN", C)]) == [1, 1]


READ_GROUP = f"XREADGROUP GROUP g me BLOCK 0 STREAMS {B} {A} > >"


@pytest.mark.parametrize(
    ("blocking", "changes", "expected"),
    [
        (READ_GROUP, [f"XGROUP DESTROY {A} g"], "NOGROUP"),
        (READ_GROUP, [f"DEL {A}"], "NOGROUP"),
        (READ_GROUP, ["SWAPDB 0 1"], "NOGROUP"),
        (READ_GROUP, [f"SET {A} text"], "WRONGTYPE"),
        (f"XREAD BLOCK 0 STREAMS {B} {C} 0 0", [f"SET {C} text", f"DEL {C}", f"XADD {C} 7-1 f v"], "7-1"),
        (f"BLPOP f {C} 0", ["SELECT 1", f"RPUSH {C} swapped", "SWAPDB 0 1"], "swapped"),
        (f"BLPOP f {C} 0", ["SWAPDB 0 1", f"RPUSH {C} later"], "later"),
        (f"BZPOPMIN f {C} 0", [f"RPUSH {C} other", f"DEL {C}", f"ZADD {C} 1 member"], "member"),
    ],
)
def test_a_blocked_client_is_woken_by_what_wakes_it_on_one_server(
    cluster: Cluster, connect: Connect, blocking: str, changes: list[str], expected: str
) -> None:
    client, other = connect(0), connect(1)
    for key in (A, B):
        other.must("XGROUP", "CREATE", key, "g", "$", "MKSTREAM")
    client.send(*blocking.split())
    wait_for(lambda: sum(fact(cluster, number, WAITERS) for number in range(3)) == 2)
    for change in changes:
        other.must(*change.split())
    assert expected in str(client.reply())
    wait_for(lambda: not any(fact(cluster, number, WAITERS) for number in range(3)))


def test_a_blocked_reader_claims_an_entry_that_becomes_idle(connect: Connect) -> None:
    client = connect()
    for key in (A, B):
        client.must("XGROUP", "CREATE", key, "g", "$", "MKSTREAM")
    client.must("XADD", A, "7-1", "f", "v")
    client.must("XREADGROUP", "GROUP", "g", "gone", "STREAMS", A, ">")
    assert "7-1" in str(client("XREADGROUP", "GROUP", "g", "me", "BLOCK", 0, "CLAIM", 200, "STREAMS", B, A, ">", ">"))


def test_a_stream_or_group_may_be_called_block(connect: Connect) -> None:
    client = connect()
    assert client("XREAD", "STREAMS", A, "block", 0, 0) is NULL_ARRAY
    for key in (A, B):
        client.must("XGROUP", "CREATE", key, "block", "$", "MKSTREAM")
    assert client("XREADGROUP", "GROUP", "block", 0, "BLOCK", 10, "STREAMS", A, B, ">", ">") is NULL_ARRAY


def test_a_restricted_user_keeps_its_rules_on_other_shards(connect: Connect) -> None:
    connect(0).must("ACL", "SETUSER", "app", "on", ">word", "~a", "~c", "+@all", "-@admin", "-del", "(~d +get)")
    client = connect(0)
    client.must("AUTH", "app", "word")
    assert client("EVAL", "return redis.call('set', ARGV[1], 1) and redis.call('get', 'd')", 1, A, C) is None
    for call in ("'get', 'b'", "'del', 'c'", "'set', 'd', 1"):
        assert "ACL failure" in text_of(client("EVAL", f"return redis.call({call})", 1, A))
    assert "ACL" in text_of(client("SORT", A, "GET", "x*"))
    assert text_of(client("_TXN", "x")).startswith("NOPERM")
    assert text_of(connect(0)("_TXN", "x")).startswith("ERR invalid message")


@pytest.mark.parametrize("keys", [(A,), (A, C)])
def test_a_client_that_loses_its_permission_stops_blocking(cluster: Cluster, connect: Connect, keys: tuple) -> None:
    client, admin = connect(0), connect(0)
    admin.must("ACL", "SETUSER", "worker", "on", ">word", "~*", "+@all")
    client.must("AUTH", "worker", "word")
    client.send("BLPOP", *keys, 0)
    wait_for(lambda: fact(cluster, 2, "blocked_clients") + fact(cluster, 2, WAITERS))
    admin.must("ACL", "SETUSER", "worker", "-blpop")
    assert text_of(client.reply()).startswith("UNBLOCKED")
    assert admin.pipeline([("RPUSH", A, 1), ("LLEN", A)]) == [1, 1]


def test_wait_covers_the_shards_that_were_written_to(cluster: Cluster, connect: Connect) -> None:
    client = connect(0)
    cluster.pause(cluster.nodes[5])
    try:
        client.must("MSET", B, 1, C, 1)
        assert client("WAIT", 1, 10_000) == 1
        client.must("SET", A, 1)
        assert client("WAIT", 1, 50) == 0
    finally:
        cluster.nodes[5].resume()
    assert client("WAIT", 1, 10_000) == 1


@pytest.mark.parametrize("mode", [(), ("BCAST", "PREFIX", A)])
def test_a_cache_is_invalidated_for_keys_of_other_shards(connect: Connect, mode: tuple[str, ...]) -> None:
    client, other = connect(0, resp3=True), connect(1)
    client.must("CLIENT", "TRACKING", "ON", *mode)
    for read in (("GET", A), ("MGET", A, C)):
        client.must(*read)
        other.must("INCR", A)
        assert client.read() == Push((b"invalidate", [b"a"]))
    other.must("FLUSHALL")
    assert client.read() == Push((b"invalidate", None))


def test_a_broadcast_hides_the_forbidden_keys_of_other_shards(connect: Connect) -> None:
    client, owner = connect(0, resp3=True), connect(0)
    owner.must("ACL", "SETUSER", "caching", "on", "nopass", "+@all", "~a")
    try:
        client.must("AUTH", "caching", "any")
        client.must("CLIENT", "TRACKING", "ON", "BCAST")
        for key in ("{a}secret", A):
            owner.must("SET", key, 1)
        assert client.read() == Push((b"invalidate", [b"a"]))
    finally:
        owner.must("ACL", "DELUSER", "caching")


def test_a_subscriber_hears_the_events_of_all_shards_once(connect: Connect) -> None:
    listeners, other = [connect(0), connect(1)], connect(1)
    other.must("CONFIG", "SET", "notify-keyspace-events", "E$g")
    try:
        listeners[0].must("PSUBSCRIBE", "*")
        listeners[1].must("SUBSCRIBE", "__keyevent@0__:set")
        other.must("MSET", A, 1, B, 1, C, 1)
        for listener in listeners:
            assert sorted(listener.read()[-1] for _ in range(3)) == [b"a", b"b", b"c"]
        other.must("SET", A, 2)
        assert [listener.read()[-1] for listener in listeners] == [b"a", b"a"]
        for listener in listeners:
            assert listener("PING") == [b"pong", b""]
            listener.close()
        wait_for(lambda: connect(2).pipeline([("PUBSUB", "NUMPAT"), ("PUBSUB", "CHANNELS")]) == [0, []])
    finally:
        other.must("CONFIG", "SET", "notify-keyspace-events", "")


def test_a_subscriber_at_a_replica_hears_the_events_of_its_primary(connect: Connect) -> None:
    listener, aware, client = connect(3), connect(3), connect(0)
    client.must("CONFIG", "SET", "notify-keyspace-events", "K$gx")
    try:
        aware.must("READONLY")
        for each in (listener, aware):
            each.must("SUBSCRIBE", f"__keyspace@0__:{B}")
        client.must("SET", B, 1, "PX", 1)
        assert [listener.read()[-1] for _ in range(3)] == [b"set", b"expire", b"expired"]
        assert [aware.read()[-1] for _ in range(3)] == [b"set", b"expire", b"del"]
        assert listener("PING") == aware("PING") == [b"pong", b""]
    finally:
        client.must("CONFIG", "SET", "notify-keyspace-events", "")


def test_a_transaction_that_a_shard_refuses_or_that_is_too_large_changes_nothing(connect: Connect) -> None:
    client, full = connect(0), connect(2)
    full.must("CONFIG", "SET", "maxmemory", 1)
    try:
        assert text_of(client("MSET", B, 1, A, 1)).startswith("OOM")
        refusal = client.pipeline([("MULTI",), ("SET", B, 1), ("SET", A, 1), ("EXEC",)])[-1]
        assert text_of(refusal).startswith("EXECABORT Transaction discarded because of: OOM")
        assert client("DEL", B, A) == 0
    finally:
        full.must("CONFIG", "SET", "maxmemory", 0)
    client.must("SET", B, 1)
    assert "64 MB of arguments" in text_of(client("MSET", B, 2, A, b"x" * 2**26))
    assert client("GET", B) == b"1"


def test_a_cluster_client_scans_each_key_once_and_a_plain_one_scans_all(cluster: Cluster, connect: Connect) -> None:
    names = sorted(b"key:%d" % number for number in range(200))
    connect().must("MSET", *(word for name in names for word in (name, 1)))
    with closing(cluster.client()) as aware:
        for _ in range(2):
            assert sorted(aware.scan_iter(count=30)) == names
            for node in cluster.nodes[:4]:
                with redis.Redis(node.host, node.port, password=PASSWORD) as plain:
                    assert sorted(plain.scan_iter(count=30)) == names
        assert sorted(aware.scan_iter(match="key:1?")) == [b"key:%d" % number for number in range(10, 20)]
        aware.scan(0, count=30)  # an iteration that is given up does not mislead the next
        with redis.Redis(cluster.nodes[0].host, cluster.nodes[0].port, password=PASSWORD) as plain:
            assert sorted(plain.scan_iter(count=30)) == names


def test_transfers_keep_their_sum_beside_a_cluster_client_while_slots_move(cluster: Cluster, connect: Connect) -> None:
    accounts, moved = [A, B, C, "d", "f", "g"], threading.Event()
    reader = connect(3)
    reader.must("MSET", *(word for key in accounts for word in (key, 100)))

    def transfer(client: Client) -> None:
        for number in range(1_000_000):
            source, target = accounts[number % 6], accounts[number * 5 % 6 - 1]
            client.pipeline([("MULTI",), ("DECR", source), ("INCR", target), ("EXEC",)])
            if moved.is_set():
                return

    def move() -> None:
        for target in (0, 1, 2):
            cluster.reshard(A, cluster.nodes[target])
        moved.set()

    threads = [threading.Thread(target=transfer, args=(connect(number),)) for number in (0, 2)]
    threads.append(threading.Thread(target=move))
    for thread in threads:
        thread.start()
    try:
        with closing(cluster.client()) as aware:
            while threads[-1].is_alive():
                assert sum(map(int, reader.must("MGET", *accounts))) == 600
                assert aware.incrby(A, 0) is not None
        assert moved.is_set()
    finally:
        moved.set()
        for thread in threads:
            thread.join()
    assert sum(map(int, reader.must("MGET", *accounts))) == 600


def test_a_freeze_ends_by_itself_or_with_its_client(connect: Connect) -> None:
    other = connect(1)
    for leaves in (False, True):
        freezing = connect(0)
        wait_for(lambda freezing=freezing: freezing("_FREEZE", "ON"))
        if leaves:
            freezing.close()
        assert other("MSET", A, 1, C, 1) == "OK"
        assert leaves or freezing("_FREEZE", "OFF") == 0


@pytest.mark.extended
def test_the_primary_of_the_only_shard_needs_no_transactions_and_still_serves_the_other_nodes() -> None:
    with Cluster(shards=1, replicas=2, single_endpoint=True) as cluster, ExitStack() as stack:
        client, waiter, aware, other = (
            stack.enter_context(Client("127.0.0.1", cluster.nodes[n].port)) for n in (0, 0, 0, 1)
        )
        before = fact(cluster, 0, "cross_shard_transactions")
        waiter.send("BLPOP", "{a}list", "{b}list", 0)
        wait_for(lambda: fact(cluster, 0, "blocked_clients") == 1)
        sha = client("SCRIPT", "LOAD", "#!lua\nreturn {redis.call('incr', KEYS[1]), redis.call('rpush', ARGV[1], 1)}")
        assert client.pipeline([("MSET", A, 1, B, 2), ("EVALSHA", sha, 1, A, "{b}list")]) == ["OK", [2, 1]]
        assert client.pipeline([("MULTI",), ("GET", A), ("GET", B), ("EXEC",)])[-1] == [b"2", b"2"]
        assert waiter.read() == [b"{b}list", b"1"]
        assert fact(cluster, 0, "cross_shard_transactions") == before
        assert other("EVALSHA", sha, 1, A, "{b}list") == [3, 1]
        aware.must("CLIENT", "CAPA", "redirect")
        assert text_of(aware("MGET", A, B)).startswith("CROSSSLOT")
