"""An application that lives for a whole run keeps its connections, and still no test sees another's state."""

import asyncio
import gc
import os
import re
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from unittest import mock

import pytest
import redis
import redis.asyncio
from shardkv_testing import emptying
from shardkv_testing.plugin import Pool

import shardkv
from tests.support.processes import wait_for

pytestmark = pytest.mark.wire

PRECISION = "local shown = cjson.encode(1.23456) cjson.encode_number_precision(3) return shown"
LIBRARY = f"#!lua name=library\nredis.register_function('shown', function() {PRECISION} end)"


@pytest.fixture
def next_test(monkeypatch):
    """Ends the last test and returns the server of the next, as the fixtures do."""
    monkeypatch.setattr(emptying, "REPLY_SECONDS", 60)
    pool, lent = Pool(), ExitStack()

    def begin(kind=shardkv.Server, *, keep=True, **options):
        lent.close()
        return lent.enter_context(pool.lend(kind, options, keep=keep))

    yield begin
    lent.close()
    pool.close()


def connect(server, *requests):
    connection = redis.Connection(host=server.host, port=server.port, socket_timeout=60)
    for request in requests:
        connection.send_command(*request.split())
    return connection


def test_a_subscriber_and_an_asyncio_pool_stay_connected(next_test):
    url = next_test().url
    with asyncio.Runner() as loop, redis.from_url(url).pubsub() as subscriber:
        pool = redis.asyncio.from_url(url)
        subscriber.subscribe("news")
        assert subscriber.get_message(timeout=60)["type"] == "subscribe"
        for number in range(3):
            assert loop.run(pool.incr("a")) == loop.run(pool.publish("news", number)) == 1
            assert subscriber.get_message(timeout=60)["data"] == b"%d" % number
            with mock.patch("os.getpid", return_value=1):
                next_test()
        loop.run(pool.aclose())


def test_an_emptied_node_has_nothing_of_the_last_test(next_test):
    server = next_test(requirepass="secret")
    kept, pid, log = server.client(db=1, retry=None), server.pid, server.log
    options = dict(server.config)
    for _ in range(2):
        assert (server.pid, server.log, dict(server.config)) == (pid, log, options)
        assert server.config["key-load-delay"] == "0"
        assert list(server.folder.glob("*.rdb")) == kept.acl_log() == kept.function_list() == []
        assert b"INCRBY" not in b"".join(entry["command"] for entry in kept.slowlog_get())
        assert "cmdstat_incrby" not in kept.info("commandstats")
        assert kept.info("memory")["number_of_cached_scripts"] == 0
        server.config["slowlog-log-slower-than"] = 0
        kept.config_set("key-load-delay", 5, "notify-keyspace-events", "KEA")
        assert kept.incr("a") == 1
        kept.function_load(LIBRARY)
        assert kept.eval(PRECISION, 0) == kept.fcall("shown", 0) == b"1.23456"
        kept.save()
        with pytest.raises(redis.AuthenticationError):
            server.client(retry=None).auth("wrong")
        server.request("SELECT", 2)
        server.fill_memory()
        next_test(requirepass="secret")


def test_no_blocked_request_or_open_transaction_reaches_the_next_test(next_test):
    server = next_test()
    kept, pid = server.client(), server.pid
    blocked, twice = connect(server, "BLPOP jobs 0"), connect(server)
    twice.send_packed_command([b"BLPOP jobs 0\r\n" * 2])
    queued = connect(server, "MULTI", "SET a 1")
    assert [queued.read_response(), queued.read_response()] == [b"OK", b"QUEUED"]
    wait_for(lambda: kept.info("clients")["blocked_clients"] == 2)
    assert next_test().pid == pid
    assert (kept.rpush("jobs", 1), kept.llen("jobs")) == (1, 1)
    for each in (blocked, twice, queued):
        with pytest.raises(redis.ConnectionError):
            each.read_response()


def test_a_worker_that_waits_without_a_timeout_reconnects_and_goes_on(next_test):
    server = next_test()
    kept, worker = server.client(), server.client(socket_timeout=60)
    with ThreadPoolExecutor(1) as threads:
        job = threads.submit(worker.blpop, "jobs", 0)
        wait_for(lambda: kept.info("clients")["blocked_clients"])
        next_test().request("RPUSH", "jobs", 1)
        assert job.result()[1] == b"1"


def test_close_ends_a_forgotten_subscriber(next_test):
    subscriber = next_test().client().pubsub()
    subscriber.subscribe("news")
    assert subscriber.get_message(timeout=60)
    assert next_test().request("PUBLISH", "news", "x") == 1
    assert next_test(keep=False).request("PUBLISH", "news", "x") == 0


def test_a_node_is_replaced_after_what_no_command_undoes(next_test):
    def hide_a_change(server):
        server.request("DEBUG", "SET-ACTIVE-EXPIRE", 0)
        server.request("CONFIG", "RESETSTAT")

    server = next_test()
    for change in (
        lambda server: server.request("ACL", "SETUSER", "other"),
        lambda server: server.signal(signal.SIGSTOP),
        lambda server: server.restart(),
        lambda server: (server.folder / "other").touch(),
        hide_a_change,
    ):
        kept = connect(server, "PING")
        kept.read_response()
        change(server)
        pid = server.pid
        assert next_test().pid != pid


def test_a_node_that_does_not_answer_is_replaced(next_test, monkeypatch):
    monkeypatch.setattr(emptying, "REPLY_SECONDS", 0.05)
    server = next_test()
    kept, pid = server.client(), server.pid
    kept.client_pause(3_600_000)
    assert next_test().pid != pid


def test_no_garbage_is_collected_between_tests(next_test, monkeypatch):
    server = next_test()
    pid, kept = server.pid, server.client()
    kept.ping()
    monkeypatch.setattr(gc, "collect", lambda *generation: pytest.fail("garbage was collected"))
    assert next_test().pid == pid


SUITE = """
import pytest

FORGOTTEN = []

@pytest.mark.parametrize("mark", [
    pytest.param("first"),
    pytest.param("unmarked"),
    pytest.param("keep", marks=pytest.mark.shardkv(connections="keep")),
    pytest.param("close", marks=pytest.mark.shardkv(connections="close")),
    pytest.param("wrong", marks=pytest.mark.shardkv(connections="drop")),
])
def test_nobody_listens(shardkv, shardkv_server, mark):
    listeners = shardkv_server.client().publish("news", "x")
    FORGOTTEN.append(shardkv_server.client().pubsub())
    FORGOTTEN[-1].subscribe("news")
    assert FORGOTTEN[-1].get_message(timeout=60)
    assert not listeners and mark != "close"
"""


def run_suite(folder, ini):
    (folder / "pytest.ini").write_text(f"[pytest]\n{ini}\n")
    (folder / "test_suite.py").write_text(SUITE)
    words = [sys.executable, "-m", "pytest", "-q", "-rfE", "-p", "shardkv", "-p", "no:cacheprovider"]
    environment = os.environ | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    done = subprocess.run(words, cwd=folder, env=environment, capture_output=True, text=True, timeout=120, check=False)
    return done.stdout + done.stderr


@pytest.mark.parametrize(("ini", "disturbed"), [("", ["unmarked", "keep"]), ("shardkv_connections = close", ["keep"])])
def test_the_mark_or_the_ini_file_decides_and_a_failed_test_names_the_setting(tmp_path, ini, disturbed):
    said = run_suite(tmp_path, ini)
    assert re.findall(r"^FAILED \S+\[(\w+)\]", said, re.MULTILINE) == [*disturbed, "close"], said
    assert said.count("set shardkv_connections = close in the ini file") == len(disturbed)
    assert "connections in the mark shardkv takes keep or close, not 'drop'" in said


def test_a_wrong_setting_in_the_ini_file_is_refused(tmp_path):
    said = run_suite(tmp_path, "shardkv_connections = no")
    assert said.strip() == "ERROR: shardkv_connections takes keep or close, not 'no'"


@pytest.mark.parametrize("options", [{}, {"endpoint": True}, {"single_endpoint": True}], ids=str)
def test_a_cluster_is_emptied_with_its_replicas(next_test, options):
    options = {"shards": 2, "replicas": 1, "cluster_node_timeout": 60_000, **options}
    cluster = next_test(shardkv.Cluster, **options)
    pids, client = [node.pid for node in cluster.nodes], cluster.client()
    client.set("a", 1), client.set("b", 1)
    if options.get("endpoint"):
        assert redis.from_url(cluster.endpoint_url).mget("a", "b") == [b"1", b"1"]
    cluster.nodes[3].config["maxmemory-policy"] = "allkeys-lru"
    next_test(shardkv.Cluster, **options)
    assert [node.pid for node in cluster.nodes] == pids
    assert not any("keys=" in node.request("INFO", "keyspace") for node in cluster.nodes)
    assert cluster.nodes[3].config["maxmemory-policy"] == "noeviction"
    cluster.failover("a")
    next_test(shardkv.Cluster, **options)
    assert not {node.pid for node in cluster.nodes} & set(pids)
    client.close()
