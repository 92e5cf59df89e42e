"""The endpoint port of three shards is one server, or says that it is not."""

import re
import socket
from contextlib import ExitStack

import pytest
from shardkv_testing.cluster import Cluster

from tests.support.processes import wait_for
from tests.support.wire import Client, request
from tests.support.wire_replies import Push

pytestmark = pytest.mark.wire

#: Keys of the first, second and third shard. The second is the front.
KEYS = B, C, A = b"b", b"c", b"a"
#: The commands with which a node begins a connection to another, as MONITOR shows them.
GREETINGS = '"AUTH"', '"HELLO"', '"SELECT"', '"CLIENT"'


@pytest.fixture(scope="module")
def cluster():
    with Cluster(shards=3, replicas=0, endpoint=True, cluster_node_timeout=15_000, appendonly=True) as cluster:
        yield cluster


@pytest.fixture
def connect(cluster):
    with ExitStack() as stack:

        def client(resp3=False):
            return stack.enter_context(Client(cluster.nodes[1].host, cluster.nodes[1].endpoint_port, resp3))

        client().must("FLUSHALL")
        yield client


def fields(text):
    return dict(line.split(":", 1) for line in text.splitlines() if ":" in line)


def total(cluster, name):
    return sum(int(fields(node.request("INFO"))[name]) for node in cluster.nodes)


def logged(cluster):
    """Bytes in the AOFs, with those whose write waits for a slow fsync."""
    infos = [fields(node.request("INFO")) for node in cluster.nodes]
    return sum(int(info["aof_current_size"]) + int(info["aof_buffer_length"]) for info in infos)


def test_a_request_that_waits_for_another_shards_election_ends_with_its_client():
    options = {"cluster_replica_no_failover": True, "cluster_node_timeout": 15_000}
    with Cluster(shards=3, replicas=1, endpoint=True, **options) as cluster:
        front, owner = cluster.primary_of(C), cluster.primary_of(A)
        (successor,) = cluster.replicas_of(owner)
        cluster.kill(owner)
        with Client(front.host, front.endpoint_port) as client, Client(front.host, front.endpoint_port) as impatient:
            impatient.send("INCR", A)
            wait_for(lambda: fields(front.request("INFO"))["blocked_clients"] == "1")
            impatient.socket.shutdown(socket.SHUT_WR)
            assert impatient.hung_up(20)
            successor.request("CLUSTER", "FAILOVER", "TAKEOVER")
            assert client("INCR", A) == 1


# ---- a reply comes after its effects


@pytest.mark.parametrize("mode", [(), ("BCAST",)])
def test_an_invalidation_is_sent_before_the_writer_has_its_reply(connect, mode):
    cache, writer = connect(resp3=True), connect()
    cache.must("CLIENT", "TRACKING", "ON", *mode)
    writes = [
        [("INCR", A)],
        [("INCR", A), ("GET", A)],
        [("MSET", A, 1, b"{b}x", 1)],
        [("MULTI",), ("DEL", A), ("EXEC",)],
    ]
    for write in writes * 10:
        cache.must("GET", A)
        writer.pipeline(write)
        cache.send("PING")
        assert A in [key for push in iter(cache.read, "PONG") for key in push.items[1]]


def test_messages_and_events_come_once_and_in_the_order_of_their_requests(connect):
    listener, writer, channel = connect(), connect(), "__keyevent@0__:set"
    writer.must("CONFIG", "SET", "notify-keyspace-events", "E$")
    try:
        listener.must("SUBSCRIBE", channel)
        script = "redis.call('get', KEYS[1]) return redis.call('PUBLISH', ARGV[1], KEYS[1])"
        for key in KEYS * 5:
            assert writer("PUBLISH", channel, key) == writer("EVAL", script, 1, key, channel) == 1
            queued = [("SET", key, 1), ("PUBLISH", channel, key), ("GET", key)]
            assert writer.pipeline([("MULTI",), *queued, ("EXEC",)])[-1] == ["OK", 1, b"1"]
        writer.pipeline([("SET", key, 1) for key in KEYS * 10])
        listener.send("PING")
        heard = [message[-1] for message in iter(listener.read, [b"pong", b""])]
        assert heard == [key for key in KEYS * 5 for _ in range(4)] + [*KEYS * 10]
    finally:
        writer.must("CONFIG", "SET", "notify-keyspace-events", "")


@pytest.mark.parametrize("other", ["{a}other", B])
def test_a_reader_that_is_shown_as_blocked_gets_the_next_entry(connect, other):
    writer = connect()
    for turn in range(1, 10):
        reader = connect()
        reader.send("XREAD", "BLOCK", 0, "STREAMS", other, A, "$", "$")
        while b"blocked_clients:1" not in writer("INFO", "clients"):
            pass
        writer.must("XADD", A, f"{turn}-0", "n", 1)
        assert reader.read() == [[A, [[b"%d-0" % turn, [b"n", b"1"]]]]]


# ---- pipelines


@pytest.mark.parametrize("length", [1, 10], ids=["one by one", "as a transaction"])
def test_a_pipeline_does_not_overtake_a_request_that_waits(cluster, connect, length):
    client, paused = connect(), cluster.nodes[2]
    paused.request("CLIENT", "PAUSE", 60_000, "WRITE")
    try:
        client.send_bytes(request("GET", B) + b"".join(request("INCR", key) for key in (A, B, C) * length))
        assert client.read() is None
        wait_for(lambda: b"blocked_clients:1" in connect()("INFO", "clients"))
        assert connect()("MGET", B, C) == [None, None]
    finally:
        paused.request("CLIENT", "UNPAUSE")
    assert [client.read() for _ in range(3 * length)] == [n + 1 for n in range(length) for _ in KEYS]


def test_each_request_of_a_long_pipeline_gets_its_own_reply(cluster, connect):
    client, full = connect(), cluster.nodes[2]
    requests = [each for key in KEYS * 6 for each in (("SET", key, "x"), ("INCR", key), ("PERSIST", key))]

    def replies():
        return [getattr(reply, "text", str(reply))[:3] for reply in client.pipeline(requests)]

    before = total(cluster, "cross_shard_transactions")
    while total(cluster, "cross_shard_transactions") == before:  # not while the front still listens to events
        assert replies() == ["OK", "ERR", "0"] * 18
    client.must("DEL", A)
    full.request("CONFIG", "SET", "maxmemory", 1)
    try:
        assert replies() == (["OK", "ERR", "0"] * 2 + ["OOM", "OOM", "0"]) * 6
    finally:
        full.request("CONFIG", "SET", "maxmemory", 0)


# ---- no request covers one shard in silence


@pytest.mark.parametrize("resp3", [False, True])
def test_info_has_the_keys_and_the_memory_of_all_shards_or_says_that_it_has_not(cluster, connect, resp3):
    client = connect(resp3)
    client.pipeline([("MSET", A, 1, B, 1, C, 1), ("EXPIRE", A, 1000), ("SELECT", 3), ("SET", B, 1)])
    client.send("INFO")
    shown = fields(client.read_raw().decode())
    assert (shown["db0"][:16], shown["db3"][:16]) == ("keys=3,expires=1", "keys=1,expires=0")
    assert int(shown["used_memory_startup"]) == total(cluster, "used_memory_startup")
    assert (shown["redis_mode"], shown.get("shards_missing")) == ("standalone", None)
    assert b"shards_missing:2" in connect().pipeline([("MULTI",), ("INFO", "keyspace"), ("EXEC",)])[-1][0]


@pytest.mark.extended
def test_info_does_not_wait_for_a_shard_that_is_down():
    with Cluster(shards=3, replicas=0, endpoint=True, cluster_node_timeout=60_000) as cluster:
        with Client(cluster.nodes[1].host, cluster.nodes[1].endpoint_port) as client:
            client.must("MSET", A, 1, B, 1, C, 1)
            cluster.kill(cluster.nodes[2])
            shown = fields(client("INFO", "keyspace").decode())
        assert (shown["db0"][:7], shown["shards_missing"]) == ("keys=2,", "1")


def test_snapshots_cover_all_shards_or_are_refused(cluster, connect):
    client, before = connect(), total(cluster, "rdb_saves")
    assert client("SAVE") == "OK"
    assert total(cluster, "rdb_saves") == before + 3
    assert client("LASTSAVE") == min(node.request("LASTSAVE") for node in cluster.nodes)
    assert client("SYNC").text == "ERR 'sync' would cover only one of the shards; use shardkv-admin backup"
    assert "own port" in client("MEMORY", "STATS").text
    assert "inside MULTI" in client.pipeline([("MULTI",), ("BGSAVE",), ("DISCARD",)])[1].text


def test_the_slow_log_is_that_of_all_shards(connect):
    client = connect()
    client.must("CONFIG", "SET", "slowlog-log-slower-than", 0)
    try:
        client.pipeline([("SLOWLOG", "RESET"), *(("STRLEN", key) for key in KEYS)])
    finally:
        client.must("CONFIG", "SET", "slowlog-log-slower-than", 10_000)
    entries = client("SLOWLOG", "GET", -1)
    assert {entry[3][1] for entry in entries if entry[3][0] == b"STRLEN"} == set(KEYS)
    assert (client("SLOWLOG", "LEN"), len(client("SLOWLOG", "GET", 2))) == (len(entries), 2)


def senders_in_slow_log(client, command):
    """The last word, the address and the name in each entry of a command."""
    return {(entry[3][-1], *entry[4:6]) for entry in client("SLOWLOG", "GET", -1) if entry[3][0] == command}


def named(client, name):
    """Name a client. Returns its address and its name."""
    client.must("CLIENT", "SETNAME", name)
    return re.search(rb"\baddr=(\S+)", client.raw("CLIENT", "INFO"))[1], name


@pytest.fixture
def log_from(connect):
    """A function that sets the threshold of the slow log, and empties the log unless it is to ``keep`` it."""
    client = connect()

    def log_from(microseconds, *, keep=False):
        client.must("CONFIG", "SET", "slowlog-log-slower-than", microseconds)
        if not keep:
            client.must("SLOWLOG", "RESET")

    yield log_from
    log_from(10_000)


@pytest.mark.parametrize(
    "texts",
    [
        ["GET %b"],
        ["TOUCH %b %b"],
        ["MULTI", "INCR %b", "EXEC"],
        ["BLMPOP 0.01 1 %b LEFT"],
        ["EVAL return(1) 1 %b"],
    ],
    ids=["one key", "two keys", "a transaction", "a blocking command", "a script"],
)
def test_the_slow_log_names_the_clients_of_forwarded_requests(connect, log_from, texts):
    clients = {name: connect(resp3=name == b"cy") for name in (b"ada", b"bob", b"cy")}
    senders = {name: named(client, name) for name, client in clients.items()}
    log_from(0)
    expected = {}
    for tag in KEYS:
        for name, client in clients.items():
            requests = [text.encode().replace(b"%b", b"{%b}%b" % (tag, name)).split() for text in texts]
            for words in requests:
                client.send(*words)
                if len(words) > 1:
                    expected.setdefault(words[0], set()).add((words[-1], *senders[name]))
        for client in clients.values():
            for _ in texts:
                client.read()

    def all_are_named():
        for command, entries in expected.items():
            assert senders_in_slow_log(clients[b"ada"], command) == entries
        return True

    log_from(-1, keep=True)
    wait_for(all_are_named)


@pytest.mark.parametrize("threshold", [20, 1000])
@pytest.mark.parametrize("text", ["LRANGE %b 0 -1", "SORT_RO %b ALPHA LIMIT 0 1"])
def test_the_slow_log_names_the_client_of_a_request_on_the_fast_path(connect, log_from, threshold, text):
    client = connect()
    sender, words = named(client, b"report"), text.encode().replace(b"%b", A).split()
    client.must("RPUSH", A, *range(100_000))
    log_from(threshold)

    def logged_entries():
        client.raw(*words)
        return senders_in_slow_log(client, words[0])

    wait_for(logged_entries)
    wait_for(lambda: senders_in_slow_log(client, words[0]) == {(words[-1], *sender)})


def requests_of_clients(monitor):
    """The lines of MONITOR without the greetings of nodes, which may connect to each other at any time."""
    return (line for line in iter(monitor.read, None) if not line.partition("] ")[2].startswith(GREETINGS))


def test_monitor_shows_each_request_once_as_it_was_sent(connect):
    monitor, client = connect(), connect()
    monitor.must("MONITOR")
    texts = ["SET a 1", "GET c", "MGET b c a", "MULTI", "INCR a", "PUBLISH x y", "INCR c", "EXEC", "DBSIZE", "ECHO end"]
    client.pipeline([text.split() for text in texts])
    lines = requests_of_clients(monitor)
    assert [next(lines).partition("] ")[2].replace('"', "") for _ in texts] == texts


@pytest.mark.parametrize("call", ["redis.call", "(redis).call"], ids=["confined", "not confined"])
def test_monitor_shows_the_calls_of_a_script_on_any_shard(connect, call):
    monitor, client = connect(), connect()
    monitor.must("MONITOR")
    lines = requests_of_clients(monitor)
    for key in KEYS * 2:
        client.must("EVAL", f"return {call}('incr', KEYS[1])", 1, key)
        assert '"EVAL"' in next(lines)
        assert next(lines).endswith(f'[0 lua] "incr" "{key.decode()}"')


def test_latency_spikes_are_those_of_all_shards(cluster, connect):
    client = connect()
    client.must("CONFIG", "SET", "latency-monitor-threshold", 1)
    try:
        for key in (A, B):
            client.must("EVAL", "local began = os.clock() while os.clock() < began + 0.003 do end", 1, key)
    finally:
        client.must("CONFIG", "SET", "latency-monitor-threshold", 0)
    own = [spike for node in cluster.nodes for spike in node.request("LATENCY", "HISTORY", "command")]
    assert len(own) >= 2
    assert sorted(client("LATENCY", "HISTORY", "command")) == sorted(own)
    (latest,) = [row for row in client("LATENCY", "LATEST") if row[0] == b"command"]
    assert [latest[1], latest[3]] == [*map(max, zip(*own, strict=True))]
    assert (client("LATENCY", "RESET") >= 2, client("LATENCY", "LATEST")) == (True, [])


def test_a_client_is_unblocked_before_its_request_has_reached_the_owner(connect):
    for _ in range(20):
        blocked, other = connect(), connect()
        number = blocked("CLIENT", "ID")
        blocked.send("BLPOP", A, 0)
        while b"cmd=blpop" not in other("CLIENT", "LIST", "ID", number):
            pass
        assert other("CLIENT", "UNBLOCK", number, "ERROR") == 1
        assert blocked.read().text.startswith("UNBLOCKED")


# ---- scripts


def test_a_script_that_only_reads_logs_nothing_of_it_and_may_still_write(cluster, connect):
    client = connect()
    client.must("MSET", A, "x" * 100_000, B, "y" * 100_000)
    code = "local n = #redis.call('get', KEYS[1]) + #redis.call('get', ARGV[1]) "
    code += "return ARGV[2] and redis.call('incrby', ARGV[2], n) or n"
    client.must("EVAL", code, 1, A, B)
    before = logged(cluster)
    assert client("EVAL", code, 1, A, B) == client("EVAL_RO", code + " ", 1, A, B) == 200_000
    assert logged(cluster) - before < 10_000
    assert client("EVAL", code, 1, A, B, C) == 200_000


@pytest.mark.parametrize(
    "listing", ["redis.call('keys', 'x*')", "redis.call('scan', 0, 'match', 'x*', 'count', 9999)[2]"]
)
def test_a_script_deletes_what_it_finds_without_a_round_trip_for_each_key(cluster, connect, listing):
    client = connect()
    client.must("MSET", A, 1, *(word for n in range(300) for word in (f"x{n}", 1)))
    code = f"""local n, keys = 0, {listing}
        for _, key in ipairs(keys) do n = n + redis.call('del', key, key) end
        return {{n, redis.call('del', keys[1]), redis.call('dbsize')}}"""
    before = total(cluster, "cross_shard_messages")
    assert client("EVAL", code, 0) == [300, 0, 1]
    assert total(cluster, "cross_shard_messages") - before < 50


def test_the_scripts_of_an_exec_draw_different_numbers(connect):
    queued = [("EVAL", "return math.random(2^30)", 1, key) for key in KEYS]
    assert len(set(connect().pipeline([("MULTI",), *queued, ("EXEC",)])[-1])) == 3


@pytest.mark.parametrize("tag", ["{c}", "{a}"], ids=["at the front", "elsewhere"])
def test_a_script_of_one_tag_keeps_its_databases_rights_and_freedom_when_it_takes_no_locks(connect, tag):
    client, limited = connect(), connect()
    code = """local call = redis.call
        local n = call('incr', KEYS[1] .. 'n')
        call('select', 2) call('rpush', KEYS[1] .. 'list', n)
        redis.setresp(3) call('hset', KEYS[1] .. 'hash', 'n', n)
        local stored = call('hgetall', KEYS[1] .. 'hash').map.n
        redis.setresp(2) call('select', 0) call('object', 'encoding', KEYS[1] .. 'n'):len() call('select', 2)
        return {stored, call('incr', ARGV[1])}"""
    for n in range(1, 21):
        assert client("EVAL", code, 1, tag, tag + "x") == [b"%d" % n, n]
    client.must("ACL", "SETUSER", "limited", "on", "nopass", "+@all", "~*", "-rpush")
    limited.must("AUTH", "limited", "any")
    assert "rpush" in limited("EVAL", code, 1, tag, tag + "x").text
    assert client("EVAL", code, 1, tag, B) == [b"22", 1]
    assert client.pipeline([("DBSIZE",), ("SELECT", 2), ("LLEN", tag + "list"), ("GET", B)]) == [1, "OK", 21, b"1"]


def test_a_script_that_takes_no_locks_wakes_invalidates_and_runs_out_of_memory(cluster, connect):
    client, waiter, cache, front = connect(), connect(), connect(resp3=True), cluster.nodes[1]
    script = ("EVAL", "local call = redis.call return call('rpush', KEYS[1] .. ARGV[1], ARGV[2])", 1, "{c}")
    client.pipeline([(*script, "list", 1)] * 20)
    cache.pipeline([("CLIENT", "TRACKING", "ON"), ("LLEN", "{c}jobs")])
    waiter.send("BLPOP", "{c}jobs", 0)
    wait_for(lambda: total(cluster, "blocked_clients") == 1)
    client.must(*script, "jobs", "job")
    assert (waiter.read(), cache.read()) == ([b"{c}jobs", b"job"], Push((b"invalidate", [b"{c}jobs"])))
    front.request("CONFIG", "SET", "maxmemory", int(fields(front.request("INFO"))["used_memory"]) + 2**20)
    try:
        assert any(getattr(client(*script, n, "x" * 2**18), "text", "").startswith("OOM") for n in range(400))
    finally:
        front.request("CONFIG", "SET", "maxmemory", 0)


@pytest.mark.parametrize(
    ("call", "reply"),
    [
        (("INCR", A), 1),
        (("MSETNX", "{c}new", 1, B, 1), 1),
        (("INCR", "{k}"), 1),  # another slot of the front
        (("DBSIZE",), 1),
        (("LMPOP", 1, "{c}none", "LEFT"), None),
    ],
)
@pytest.mark.parametrize("first", ["incr", "get"], ids=["after a write", "after a read"])
def test_a_script_that_has_kept_to_its_tag_is_no_transaction_until_it_strays(cluster, connect, call, reply, first):
    client, listener = connect(), connect()
    listener.must("SUBSCRIBE", "news")
    news = "call('publish', 'news', n)" if first == "incr" else ""
    code = f"local call = redis.call local n = call('{first}', KEYS[1]) {news} return {{n + 0, call(unpack(ARGV))}}"
    script = ("EVAL", f"{code} -- {call}", 1, "{c}n")
    client.pipeline([("SET", "{c}n", 0), *[(*script, "TYPE", "{c}")] * 16, ("SET", "{c}n", 0)])
    before = total(cluster, "cross_shard_transactions")
    assert client(*script, "TYPE", "{c}") == [int(first == "incr"), "none"]
    assert total(cluster, "cross_shard_transactions") == before
    n = 2 * (first == "incr")
    assert client.pipeline([("ECHO", 1), (*script, *call), ("GET", "{c}n")]) == [b"1", [n, reply], b"%d" % n]
    assert total(cluster, "cross_shard_transactions") == before + 1
    listener.send("PING")
    assert len([*iter(listener.read, [b"pong", b""])]) == 9 * n


def test_a_script_that_has_kept_to_its_tag_takes_turns_and_can_be_killed_once_it_is_busy(cluster, connect):
    client, other = connect(), connect()
    script = ("EVAL", "local call = redis.call call('incr', KEYS[1]) while ARGV[1] do end", 1, "{c}n")
    client.pipeline([script] * 20)
    client.must("CONFIG", "SET", "busy-reply-threshold", 10)
    try:
        client.send(*script, "for ever")
        wait_for(lambda: other("SCRIPT", "KILL") == "OK")
        assert "killed" in client.read().text
    finally:
        other.must("CONFIG", "SET", "busy-reply-threshold", 5000)
    assert client("GET", "{c}n") == b"21"


def test_a_script_gets_no_numbers_of_one_shard(connect):
    client, script = connect(), "redis.call('GET', KEYS[1]) return redis.call('INFO', unpack(ARGV))"
    for key in KEYS * 8:  # A node runs a script in another way once it knows it.
        for words in ((script, 1, key), (script, 1, key, "keyspace"), ("return redis.call('LASTSAVE')", 1, key)):
            assert "only one of the shards" in client("EVAL", *words).text
        assert b"redis_version" in client("EVAL", script, 1, key, "server")


def test_no_command_of_a_transaction_runs_later_than_those_that_it_affects(connect):
    client, writes = connect(), [("SET", A, 1), ("SET", B, 1)]

    def run(*commands):
        return client.pipeline([("MULTI",), *commands, ("EXEC",)])[-1]

    for early in (("INFO",), ("CLIENT", "NO-TOUCH", "OFF"), ("SCRIPT", "FLUSH")):
        assert run(early, *writes, ("EVAL", "return 1", 0)).code in ("ERR", "EXECABORT")
        assert client("EXISTS", A, B) == 0
    assert run(("INFO",), ("MGET", A, B))[1] == [None, None]
    assert run(("INFO", "server"), ("SCRIPT", "FLUSH"), *writes)[1:] == ["OK"] * 3
    assert run(("PUBLISH", "c", 1), ("PING",), *writes, ("CLIENT", "NO-TOUCH", "OFF")) == [0, "PONG", "OK", "OK", "OK"]
