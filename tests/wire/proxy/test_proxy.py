"""A client without cluster support uses one node as if it were a standalone Redis (``cluster-proxy``)."""

import re
import socket
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack, closing, suppress
from functools import partial

import pytest
import redis
from shardkv_testing.cluster import Cluster, ClusterServer
from shardkv_testing.keys import slot_of

from shardkv.cluster.proxy.remote_requests import LOCKED
from shardkv.resp.request_bytes import pack_request
from tests.support.differential import requests_of
from tests.support.oracle import SETTINGS, Redis, RedisOfWheel
from tests.support.processes import wait_for
from tests.support.wire import Client
from tests.support.wire_replies import NULL_ARRAY, Map, Refusal, Reply

pytestmark = pytest.mark.wire

#: Keys of three shards: their slots lie in the first, second and third part of the range.
B, C, A = "b", "c", "a"


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster(shards=3, replicas=0, cluster_proxy="yes", enable_debug_command="yes") as cluster:
        assert len({cluster.primary_of(key).id for key in (A, B, C)}) == 3
        yield cluster


@pytest.fixture(scope="module")
def single() -> Iterator[Redis]:
    """Redis 8.2, alone."""
    with RedisOfWheel(**SETTINGS) as server:
        yield server


@pytest.fixture
def client(cluster: Cluster) -> Iterator[Client]:
    """A plain client of the first node."""
    node = cluster.nodes[0]
    with Client(node.host, node.port) as client:
        client.must("FLUSHALL")
        yield client


SCRIPT = r"""
SET a 1
SET b 2 EX 100
SET c 3 NX
SET c 3 NX
GET a
GET b
GET c
GET nothing
STRLEN c
APPEND b x
INCR a
INCR b
INCRBYFLOAT c 0.5
MGET a b c d e f g
MGET a
MGET a a b
MSET a 1 b 2 c 3 d 4 e 5 f 6
MSET a 1 b
MSETNX {x}a 1 {x}b 2
EXISTS a b c d e f g a
TOUCH a b nothing
DEL a b nothing
UNLINK c d e nothing
DEL nothing
DBSIZE
TYPE f
TTL f
EXPIRE f 100
PERSIST f
OBJECT ENCODING f
RPUSH la 1 2 3
RPUSH lb 1 2 3
RPUSH lc 1 2 3
MGET la lb nothing
LRANGE la 0 -1
LRANGE lb 0 -1
LPOP lc 2
BLPOP la 1
BLPOP lb 1
BRPOP lc 1
BLPOP nothing la 1
BRPOP nothing lb lc 1
BLPOP nothing none 0.05
BLPOP nothing 0.05
BLPOP la x
BLPOP la lb x
BLPOP la lb -1
BLMOVE {q}one {q}two LEFT RIGHT 0.05
BLPOP f nothing 1
BLMPOP 0.05 1 nothing LEFT
HSET ha f 1 g 2
HGETALL ha
HINCRBY hb f 3
HMGET hb f g
SADD sa 1
SADD sb 1 2
SCARD sb
SISMEMBER sb 2
SINTER {s}a {s}b
ZADD za 1.5 a 2 b
ZADD zb 1 a
ZADD zc 1 a 2 b
ZRANGE za 0 -1 WITHSCORES
ZRANGEBYSCORE zb -inf +inf WITHSCORES LIMIT 0 1
ZSCORE za a
BZPOPMIN za 1
BZPOPMAX nothing zc zb 1
BZPOPMIN nothing none 0.05
XADD xa 1-1 f v
XADD xb 1-1 f v
XADD xc 1-1 f v
XRANGE xa - +
XREAD COUNT 1 STREAMS xb 0
XREAD BLOCK 20 STREAMS xb 1-1
XGROUP CREATE xc g 0
XREADGROUP GROUP g c BLOCK 20 STREAMS xc >
XACK xc g 1-1
XLEN xc
SETRANGE r 3 x
GETBIT r 30
PFADD p a b c
PFCOUNT p
GEOADD g 13 38 P
GEOPOS g P
SORT lb
SORT lb ALPHA DESC
COPY {k}a {k}b
RENAME {k}a {k}b
NOTACOMMAND x
GET
GET a b
SET a 1 XX YY
LPUSH f x
HGET sa f
EVAL "return {KEYS[1], ARGV[1], redis.call('get', KEYS[1])}" 1 f 9
EVAL "return redis.call('incr', KEYS[1])" 1 counter
EVAL "return 1" 0
EVALSHA ffffffffffffffffffffffffffffffffffffffff 1 f
SCRIPT LOAD "return redis.call('get', KEYS[1])"
EVALSHA 4e6d8fc8bb01276962cce5371fa795a7763657ae 1 f
EVALSHA 4e6d8fc8bb01276962cce5371fa795a7763657ae 1 la
SCRIPT EXISTS 4e6d8fc8bb01276962cce5371fa795a7763657ae ffffffffffffffffffffffffffffffffffffffff
SCRIPT FLUSH
SCRIPT EXISTS 4e6d8fc8bb01276962cce5371fa795a7763657ae
MULTI
SET a 1
INCR a
LPUSH a x
EXEC
MULTI
SET b 1
GET b
EXEC
MULTI
SET c 1
DISCARD
GET c
MULTI
PING
EXEC
MULTI
NOTACOMMAND a
SET c 1
EXEC
WATCH a
MULTI
INCR a
EXEC
WATCH b
SET b 5
MULTI
INCR b
EXEC
WATCH c
UNWATCH
SET c 5
MULTI
INCR c
EXEC
WATCH c
GET c
MULTI
EXEC
DBSIZE
FLUSHDB
DBSIZE
RANDOMKEY
KEYS *
SCAN 0
SCAN x
SCAN 0 COUNT 0
SCAN 0 TYPE nonsense
PING
ECHO hello
"""


@pytest.mark.parametrize("resp3", [False, True])
@pytest.mark.parametrize("number", [0, 1, 2])
@pytest.mark.extended
def test_one_node_answers_as_one_redis_does(cluster: Cluster, single: Redis, number: int, resp3: bool) -> None:
    assert compare(cluster.nodes[number], single, SCRIPT, resp3) == []


def compare(node: ClusterServer, single: Redis, script: str, resp3: bool) -> list[str]:
    """The differences between a cluster node's and a standalone redis-server's replies, as text."""
    found = []
    with Client(node.host, node.port, resp3) as ours, single.client(resp3) as theirs:
        for client in (ours, theirs):
            client.must("FLUSHALL")
            client.must("SCRIPT", "FLUSH")
        for words in requests_of(script):
            got, expected = ours.raw(*words), theirs.raw(*words)
            if got != expected:
                found.append(f"{b' '.join(words).decode()}\n    ours   {got!r}\n    theirs {expected!r}")
    return found


def test_each_request_of_a_forwarded_pipeline_is_counted_once(client: Client) -> None:
    client.must("CONFIG", "RESETSTAT")
    client.pipeline([words for key in (A, B, C) * 3 for words in (("GET", key), ("SET", key, 1))])
    info = client.raw("INFO", "stats", "commandstats")
    for field in (b"total_commands_processed:19\r", b"cmdstat_get:calls=9,", b"cmdstat_set:calls=9,"):
        assert field in info


def test_all_keys_of_all_shards(client: Client) -> None:
    names = {f"key:{number}".encode() for number in range(300)}
    client.must("MSET", *(word for name in names for word in (name, "x")))
    assert client("DBSIZE") == len(names)
    keys = client("KEYS", "*")
    assert isinstance(keys, list)
    assert (len(keys), set(keys)) == (len(names), names)
    assert set(client("KEYS", "key:1?")) == {b"key:%d" % number for number in range(10, 20)}
    assert client("RANDOMKEY") in names
    for options in ((), ("COUNT", 7), ("MATCH", "key:*"), ("TYPE", "string"), ("COUNT", 1000)):
        assert walk(client, *options) == names
    assert walk(client, "MATCH", "key:2??") == {b"key:%d" % number for number in range(200, 300)}
    assert walk(client, "TYPE", "list") == set()
    client.must("MSET", "{tag}1", 1, "{tag}2", 2)
    assert walk(client, "MATCH", "{tag}*") == {b"{tag}1", b"{tag}2"}


def walk(client: Client, *options: str | int) -> set[bytes]:
    """All that SCAN returns."""
    found, cursor = set(), b"0"
    while True:
        reply = client.must("SCAN", cursor, *options)
        assert isinstance(reply, list)
        cursor, names = reply
        found.update(names)
        if cursor == b"0":
            return found


def test_a_pipeline_is_answered_in_its_order(client: Client) -> None:
    commands = [("INCR", key) for key in (A, B, C) * 30] + [("GET", key) for key in (C, A, B, "{a}x")]
    assert client.pipeline(commands) == [number // 3 + 1 for number in range(90)] + [b"30", b"30", b"30", None]


def test_commands_that_cannot_be_split_get_crossslot(client: Client) -> None:
    for words in (
        ("RENAME", A, B),
        ("MSETNX", A, 1, B, 2),
        ("SINTER", A, B),
        ("EVAL", "return 1", 2, A, B),
        ("LMOVE", A, B, "LEFT", "LEFT"),
    ):
        reply = client(*words)
        assert isinstance(reply, Refusal)
        assert reply.code == "CROSSSLOT", words
    client.must("MULTI")
    client.must("SET", A, 1)
    client.must("SET", B, 1)
    reply = client("EXEC")
    assert isinstance(reply, Refusal)
    assert reply.code == "CROSSSLOT"
    assert client("EXISTS", A, B) == 0


def test_a_client_that_wrote_through_the_proxy_cannot_wait_for_replicas(cluster: Cluster, client: Client) -> None:
    with Client(cluster.nodes[0].host, cluster.nodes[0].port) as fresh:
        for key in (A, B, C):
            fresh("GET", key)
        assert fresh("WAIT", 0, 10) == 0
        for key in (A, B, C):
            fresh.must("SET", key, 1)
        reply = fresh("WAIT", 0, 10)
        assert isinstance(reply, Refusal)
        assert "cluster-proxy" in reply.text


def test_a_pause_holds_back_what_is_for_others_too(cluster: Cluster, client: Client) -> None:
    elsewhere = next(key for key in (A, B, C) if cluster.primary_of(key) is not cluster.nodes[0])
    with Client(cluster.nodes[0].host, cluster.nodes[0].port) as other:
        client.must("CLIENT", "PAUSE", 60_000, "WRITE")
        other.send("SET", elsewhere, 1)
        assert client("GET", elsewhere) is None
        client.must("CLIENT", "UNPAUSE")
        assert other.reply() == "OK"


def test_a_client_that_supports_redirects_is_redirected(cluster: Cluster, client: Client) -> None:
    elsewhere = next(key for key in (A, B, C) if cluster.primary_of(key) is not cluster.nodes[0])
    for line in ("CLIENT CAPA redirect", "CLIENT CAPA cluster", "READONLY", "CLIENT TRACKING ON"):
        with Client(cluster.nodes[0].host, cluster.nodes[0].port, resp3=True) as other:
            assert other("GET", elsewhere) is None
            other.must(*line.split())
            reply = other("GET", elsewhere)
            assert isinstance(reply, Refusal)
            assert reply.code == "MOVED", line


def test_the_option_can_be_changed_while_clients_talk(cluster: Cluster, client: Client) -> None:
    elsewhere = next(key for key in (A, B, C) if cluster.primary_of(key) is not cluster.nodes[0])
    client.must("SET", elsewhere, 1)
    client.must("CONFIG", "SET", "cluster-proxy", "no")
    try:
        reply = client("GET", elsewhere)
        assert isinstance(reply, Refusal)
        assert reply.code == "MOVED"
        assert client("DBSIZE") == 0
    finally:
        client.must("CONFIG", "SET", "cluster-proxy", "yes")
    assert client("GET", elsewhere) == b"1"


def test_a_client_that_waits_elsewhere_can_be_unblocked_and_killed(cluster: Cluster, client: Client) -> None:
    node = cluster.nodes[0]
    elsewhere = next(key for key in (A, B, C) if cluster.primary_of(key) is not node)
    with closing(redis.Redis(port=cluster.primary_of(elsewhere).port)) as there:
        for how, expected in ((b"TIMEOUT", NULL_ARRAY), (b"ERROR", "UNBLOCKED")):
            with Client(node.host, node.port) as waiting:
                number = waiting.must("CLIENT", "ID")
                waiting.send("BLPOP", elsewhere, 0)
                wait_for(lambda: there.info("clients")["blocked_clients"] == 1)
                assert client("CLIENT", "UNBLOCK", str(number), how) == 1
                reply = waiting.reply()
                assert (reply.code if isinstance(reply, Refusal) else reply) == expected
                there.rpush(elsewhere, "not for the unblocked client")
                assert client("LPOP", elsewhere) == b"not for the unblocked client"
                waiting.send("BLPOP", elsewhere, 0)
                wait_for(lambda: there.info("clients")["blocked_clients"] == 1)
                assert client("CLIENT", "KILL", "ID", str(number)) == 1
                wait_for(lambda: there.info("clients")["blocked_clients"] == 0)
        for how, expected in ((b"TIMEOUT", NULL_ARRAY), (b"ERROR", "UNBLOCKED")):
            with Client(node.host, node.port) as waiting:
                number = waiting.must("CLIENT", "ID")
                waiting.send("BLPOP", A, B, C, 0)  # it waits at its node
                wait_for(partial(unblocks, client, number, how))
                reply = waiting.reply()
                assert (reply.code if isinstance(reply, Refusal) else reply) == expected
        there.rpush(elsewhere, "still here")
        assert client("LPOP", elsewhere) == b"still here"


def unblocks(client: Client, number: Reply, how: bytes) -> bool:
    """Whether a client was waiting, and does so no more."""
    return bool(client("CLIENT", "UNBLOCK", str(number), how) == 1)


def test_a_blocked_client_follows_its_key_to_the_new_owner(cluster: Cluster, client: Client) -> None:
    here = next(key for key in (A, B, C) if cluster.primary_of(key) is cluster.nodes[0])
    with Client(cluster.nodes[0].host, cluster.nodes[0].port) as waiting, Client(*address(cluster.nodes[0])) as brief:
        waiting.send("BLPOP", here, 0)
        brief.send("BRPOP", f"{{{here}}}nothing", 4)
        wait_for(lambda: b"blocked_clients:2" in client.raw("INFO", "clients"))
        cluster.reshard(here, cluster.nodes[1])
        client.must("RPUSH", here, 1)
        assert waiting.reply() == [here.encode(), b"1"]
        assert brief.reply() is NULL_ARRAY
    cluster.reshard(here, cluster.nodes[0])


def address(node: ClusterServer) -> tuple[str, int]:
    """Where it listens."""
    return node.host, node.port


def test_a_client_is_served_in_the_order_in_which_it_waits(cluster: Cluster, client: Client) -> None:
    """Requests sent while it is blocked are answered after the blocking one."""
    elsewhere = next(key for key in (A, B, C) if cluster.primary_of(key) is not cluster.nodes[0])
    with Client(cluster.nodes[0].host, cluster.nodes[0].port) as waiting:
        waiting.send("BLPOP", elsewhere, 0)
        waiting.send("SET", elsewhere, "x")
        waiting.send("GET", elsewhere)
        threading.Event().wait(0.05)
        client.must("RPUSH", elsewhere, 1)
        assert [waiting.reply() for _ in range(3)] == [[elsewhere.encode(), b"1"], "OK", b"x"]


CROSS_SLOT = r"""
MULTI
SET a 1
SET b 2
INCR a
MGET a b c
LPUSH a x
PING
MSET a 5 b 6 c 7
DEL a nothing b
EXEC
MGET a b c
WATCH a b c
GET a
MULTI
SET a 1
SET b 1
EXEC
WATCH a b c
SET c 2
MULTI
SET a 2
SET b 2
EXEC
MGET a b c
WATCH a b
UNWATCH
SET a 3
MULTI
INCR a
INCR b
EXEC
RPUSH one 1 2 3 3
LMOVE one two LEFT RIGHT
LMOVE one two RIGHT LEFT
RPOPLPUSH one two
BRPOPLPUSH one two 1
LRANGE two 0 -1
LMOVE one two LEFT LEFT
RPOPLPUSH one two
BLMOVE one two LEFT LEFT 0.05
BRPOPLPUSH one two 0.05
BLMOVE one two LEFT DOWN 1
BLMOVE one two LEFT LEFT x
LMOVE two a LEFT LEFT
LRANGE two 0 -1
LMOVE a two LEFT LEFT
"""


@pytest.mark.parametrize("resp3", [False, True])
@pytest.mark.extended
def test_cross_slot_transactions_and_moves_work_when_enabled(cluster: Cluster, single: Redis, resp3: bool) -> None:
    node = cluster.nodes[0]
    node.request("CONFIG", "SET", "cluster-proxy-cross-slot", "yes")
    try:
        assert compare(node, single, CROSS_SLOT, resp3) == []
    finally:
        node.request("CONFIG", "SET", "cluster-proxy-cross-slot", "no")


def test_an_element_of_a_client_that_is_gone_is_in_one_list_and_not_in_both(cluster: Cluster, client: Client) -> None:
    node = cluster.nodes[0]
    client.must("RPUSH", C, *range(200))
    node.request("CONFIG", "SET", "cluster-proxy-cross-slot", "yes")
    try:
        for number in range(200):
            with socket.create_connection((node.host, node.port)) as hasty:
                hasty.sendall(pack_request((b"LMOVE", C.encode(), A.encode(), b"LEFT", b"RIGHT")))
                time.sleep(number % 15 * 0.0001)
        wait_for(lambda: client.must("LLEN", A) + client.must("LLEN", C) == 200, 5, "the end of every move")
    finally:
        node.request("CONFIG", "SET", "cluster-proxy-cross-slot", "no")


def test_a_watch_that_has_ended_elsewhere_ends_everywhere(cluster: Cluster, client: Client) -> None:
    """Else the next transaction is broken by what the last one watched."""
    cluster.nodes[0].request("CONFIG", "SET", "cluster-proxy-cross-slot", "yes")
    first, second = (key for key in (A, B, C) if cluster.primary_of(key) is not cluster.nodes[0])
    try:
        client.must("WATCH", first, second)
        for line in cluster.primary_of(second).request("CLIENT", "LIST").splitlines():
            if "name=cluster-proxy" in line:
                cluster.primary_of(second).request("CLIENT", "KILL", "ID", line.split()[0].removeprefix("id="))
        time.sleep(0.2)  # until the node has heard of it
        cluster.primary_of(first).request("SET", first, "changed")
        client.must("MULTI")
        client.must("SET", first, 1)
        assert client("EXEC") is NULL_ARRAY
        client.must("WATCH", first)
        client.must("MULTI")
        client.must("SET", first, 1)
        assert client("EXEC") is not NULL_ARRAY
    finally:
        cluster.nodes[0].request("CONFIG", "SET", "cluster-proxy-cross-slot", "no")


def test_a_node_that_is_full_is_reported_as_full(cluster: Cluster) -> None:
    here = cluster.nodes[0]
    there = next(cluster.primary_of(key) for key in (A, B, C) if cluster.primary_of(key) is not here)
    key = next(key for key in (A, B, C) if cluster.primary_of(key) is there)
    key = f"{{{key}}}:nobody"  # other tests have left their values in the others
    most = there.request("CONFIG", "GET", "maxclients")[1]
    with Client(here.host, here.port) as client, Client(there.host, there.port) as inside:
        inside.must("CONFIG", "SET", "maxclients", 1)
        try:
            refusal = client("BLPOP", key, 1)  # by a connection of its own
        finally:
            inside.must("CONFIG", "SET", "maxclients", most)
        assert isinstance(refusal, Refusal)
        assert "accepts no more connections: ERR max number of clients" in refusal.text
        assert client("BLPOP", key, 0.01) is NULL_ARRAY


@pytest.mark.parametrize("verb", ["INCR", "STRLEN"])
@pytest.mark.parametrize("first", [(), ("OBJECT", "REFCOUNT", "{a}none")], ids=["fast path", "Python"])
def test_each_request_of_a_pipeline_gets_a_reply_when_a_node_is_full(
    cluster: Cluster, client: Client, verb: str, first: tuple[str, ...]
) -> None:
    full = cluster.primary_of(C)
    requests = [*filter(None, [first]), *((verb, key) for key in (C, "{c}2", A, B, C)), ("ECHO", "last")]
    with Client(full.host, full.port) as inside, ExitStack() as reserve:
        most = inside.must("CONFIG", "GET", "maxclients")[1]
        inside.must("CONFIG", "SET", "maxclients", 1)
        try:
            with suppress(OSError):  # Use up the connections that the node keeps for other nodes.
                while reserve.enter_context(Client(full.host, full.port))("CLIENT", "CAPA", "cluster") == "OK":
                    pass
            for link in re.findall(rb"(?m)^id=(\d+) .* name=cluster-proxy ", inside.raw("CLIENT", "LIST")):
                inside.must("CLIENT", "KILL", "ID", link)
            wait_for(lambda: isinstance(client("GET", C), Refusal))
            replies = client.pipeline(requests)[-6:]
        finally:
            inside.must("CONFIG", "SET", "maxclients", most)
    count = int(verb == "INCR")
    assert [isinstance(reply, Refusal) or reply for reply in replies] == [True, True, count, count, True, b"last"]


@pytest.mark.parametrize(
    "error",
    ["MOVED 1 127.0.0.1:1", "ASK 1 :1", "CLUSTERDOWN The cluster is down", "NOSCRIPT No matching script", LOCKED],
)
def test_the_error_of_a_script_is_its_reply_and_no_reason_to_run_it_again(client: Client, error: str) -> None:
    code = "redis.call('incr', KEYS[1]) return redis.error_reply(ARGV[1])"
    assert client("EVAL", code, 1, A, error) == Refusal(error)
    for body in (code, code + " " * 3000):  # a long one is forwarded by its name
        assert client("EVALSHA", client.must("SCRIPT", "LOAD", body), 1, A, error) == Refusal(error)
    assert client("GET", A) == b"3"


@pytest.mark.parametrize(
    "words", [("SELECT", 1), ("HELLO", 3), ("UNSUBSCRIBE", "x", "y"), ("CLIENT", "REPLY", "OFF")], ids=lambda w: w[0]
)
def test_a_forwarded_transaction_cannot_change_the_connection_that_all_clients_share(
    client: Client, words: tuple[str, ...]
) -> None:
    refusal = client.pipeline([("MULTI",), words, ("INCR", A), ("EXEC",)])[-1]
    assert isinstance(refusal, Refusal)
    assert "cannot forward" in refusal.text
    assert client.pipeline([("MULTI",), ("SELECT", 0), ("INCR", A), ("HGETALL", "{a}none"), ("EXEC",)])[-1] == [
        "OK",
        1,
        [],
    ]


def test_a_slot_that_moves_key_by_key_is_served_all_the_while(cluster: Cluster, client: Client) -> None:
    source = next(cluster.primary_of(key) for key in (A, B, C) if cluster.primary_of(key) is not cluster.nodes[0])
    target = next(node for node in cluster.nodes[1:] if node is not source)
    tag = next(key for key in (A, B, C) if cluster.primary_of(key) is source)
    slot = slot_of(tag)
    names = [f"{{{tag}}}{number}" for number in range(30)]
    others = [f"other{number}" for number in range(30)]
    client.must("MSET", *(word for name in [*names, *others] for word in (name, name)))
    everything = {name.encode() for name in [*names, *others]}
    target.request("CLUSTER", "SETSLOT", slot, "IMPORTING", source.id)
    source.request("CLUSTER", "SETSLOT", slot, "MIGRATING", target.id)
    try:
        for count in (0, 15, 30):
            if count:
                moving = names[count - 15 : count]
                source.request("MIGRATE", target.host, target.port, "", 0, 5000, "KEYS", *moving)
            assert walk(client) == everything
            assert walk(client, "MATCH", "*1*") == {name for name in everything if b"1" in name}
            assert walk(client, "TYPE", "string", "COUNT", 100) == everything
            assert walk(client, "TYPE", "hash") == set()
            assert [client("GET", name) for name in names] == [name.encode() for name in names]
            assert client.pipeline([("GET", name) for name in [*names, *others]]) == [
                name.encode() for name in [*names, *others]
            ]
            assert client("EXISTS", f"{{{tag}}}new") == 0
        client.must("RPUSH", f"{{{tag}}}list", 1)
        assert client("BLPOP", f"{{{tag}}}list", 1) == [f"{{{tag}}}list".encode(), b"1"]
    finally:
        for node in (target, source, cluster.nodes[0]):
            node.request("CLUSTER", "SETSLOT", slot, "NODE", target.id)
    assert walk(client) == everything
    cluster.reshard(tag, source)


def test_clients_of_both_protocols_are_served_side_by_side_however_their_bytes_are_cut(cluster, client) -> None:
    names = [f"key:{number}" for number in range(600)]
    client.pipeline([("HSET", name, "f", name) for name in names])
    data = b"".join(pack_request((b"HGETALL", name.encode())) for name in names)
    node = cluster.nodes[0]
    with Client(node.host, node.port) as old, Client(node.host, node.port, resp3=True) as new:
        for start in range(0, len(data), 1000):
            old.socket.sendall(data[start : start + 1000])
            new.socket.sendall(data[start : start + 1000])
        for name in names:
            assert old.reply() == [b"f", name.encode()]
            assert new.reply() == Map(((b"f", name.encode()),))
