"""The engines that tests get: cheap to make, and new after each reset."""

import gc
import subprocess
import sys
import weakref
from typing import Any

import pytest
from shardkv_testing import engine_host

import shardkv


@pytest.mark.parametrize("policy", ["allkeys-lru", "allkeys-lfu", "allkeys-random", "volatile-ttl", "volatile-lru"])
def test_a_sparse_database_evicts_keys(policy: str) -> None:
    client: Any = shardkv.client()
    client.config_set("maxmemory", client.info()["used_memory"] + 2_000_000, "maxmemory-policy", policy)
    for number in range(100):
        client.set(number, "x" * 100_000, ex=1000)
    assert 0 < client.dbsize() == len(client.keys()) < 100


@pytest.mark.parametrize(("prefix", "count"), [("", 5), ("", 5000), ("{tag}", 2000)])
def test_a_sparse_database_is_walked_and_flushed(prefix: str, count: int) -> None:
    client: Any = shardkv.client(decode_responses=True)
    keys = {f"{prefix}{number}" for number in range(count)}
    client.mset(dict.fromkeys(keys, 1))
    client.set("gone", 1, ex=1)
    client.clock.advance(2)
    assert client.dbsize() == count
    assert set(client.keys()) == set(client.scan_iter(count=1000)) == keys
    client.flushall()
    assert client.keys() == []
    client.server._host.engine.keys.databases.open(0).check()


def observed(client: Any) -> list[Any]:
    """What a client can learn of its engine, apart from durations and memory."""
    info = client.info("clients", "persistence", "stats", "replication", "keyspace", "errorstats")
    client.sadd("set", *range(100))
    return [
        {name: value for name, value in info.items() if "cpu" not in name and "slowlog" not in name},
        sorted(client.info("commandstats")),
        client.client_id(),
        client.spop("set", 5),
        client.config_get("*"),
        client.acl_list(),
        client.acl_log(),
        client.pubsub_channels(),
        client.info("memory")["number_of_cached_scripts"],
        client.eval("return cjson.encode(1.23456)", 0),
        client.eval("return {math.random(1e6), redis.call('GET', 'a') == false, #('a'):rep(2e6)}", 0),
    ]


@pytest.mark.parametrize(
    "requests",
    [
        "SET a 1 EX 100; SELECT 3; SADD b 1 2 3; SPOP b; SWAPDB 0 3; NOSUCH; GET c",
        "CLIENT TRACKING ON; GET a; WATCH a; MULTI; SET a 1",
        "CLIENT TRACKING ON BCAST; SET a 1; FLUSHALL; SUBSCRIBE news",
        "EVAL cjson.encode_number_precision(3) 0",
        "EVAL math.randomseed(5) 0; EVAL redis.setresp(3) 0; EVAL error() 0",
        "CONFIG SET lua-memory-limit 1mb; EVAL return(1) 0",
        "BLPOP jobs 0",
        "AUTH nobody wrong",
        "CONFIG SET maxmemory 50mb; CONFIG RESETSTAT",
        "ACL SETUSER ada on",
    ],
)
def test_a_client_cannot_tell_a_reset_engine_from_a_new_one(requests: str) -> None:
    new, used = (shardkv.InProcess(clock=shardkv.Clock(lambda: 1e9)) for _ in range(2))
    connection: Any = used.client().connection_pool.get_connection()
    for request in requests.split("; "):
        connection.send_command(*request.split())
    used.reset()
    assert observed(used.client()) == observed(new.client())


def test_a_reset_keeps_the_interpreter_unless_a_script_has_made_it_grow() -> None:
    server = shardkv.InProcess()

    def interpreter_after(script: str) -> Any:
        server.reset()
        client: Any = server.client()
        assert client.eval(f"{script} return redis.call('INCR', 'a')", 0) == int(client.get("a")) == 1
        return server._host.engine.scripts._for_eval

    first, engine = interpreter_after(""), weakref.ref(server._host.engine)
    server.reset()
    server.client().ping()  # a test without scripts passes it on
    assert interpreter_after("local all = {} for n = 1, 1e5 do all[n] = 'text' .. n end") is first
    assert interpreter_after("") is not first
    gc.collect()
    assert engine() is None


@pytest.mark.parametrize("fake_files", [False, pytest.param(True, marks=pytest.mark.extended)])
def test_slow_modules_are_imported_late_except_under_pyfakefs(fake_files: bool) -> None:
    code = f"""
import sys, shardkv
{"import pyfakefs.fake_filesystem_unittest" if fake_files else ""}
shardkv.client().set("a", 1)
from shardkv.state.late_modules import NAMES
print({{name in sys.modules for name in (*NAMES, "shardkv.types.vectors.filters", "lupa")}})
"""
    assert subprocess.check_output([sys.executable, "-c", code], text=True, timeout=120) == f"{{{fake_files}}}\n"


@pytest.mark.parametrize("options", [{}, {"maxmemory": "50mb"}])
def test_a_finalizer_still_finds_its_data(options: dict[str, Any]) -> None:
    found = []

    class Owner:
        def __init__(self) -> None:
            self.cycle, self.client = self, shardkv.InProcess(**options).client()
            self.client.set("a", 1)

        def __del__(self) -> None:
            self.client.time()
            found.append(self.client.incr("a"))

    Owner()
    gc.collect()
    assert found == [2]
    assert shardkv.client().get("a") is None


def test_databases_of_an_earlier_test_take_no_memory() -> None:
    server: Any = shardkv.InProcess(maxmemory="3mb", slowlog_log_slower_than=-1)
    for number in range(8):
        server.client(db=number).ping()
    server.client().swapdb(0, 7)
    server.reset()
    server.client().config_set("maxmemory", "2mb")
    assert server.client().set("a", 1)
    assert server.client(db=7).get("a") is None


def test_a_busy_engine_continues_on_the_fast_path(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(engine_host, "FAST_PATH_AFTER", 20)
    client: Any = shardkv.client()
    client.clock.freeze()
    client.set("early", 1, px=100)
    script = client.register_script("return redis.call('incr', KEYS[1])")
    assert client.info()["shardkv_data_plane"] == "pure"
    assert [script(["count"]) for _ in range(30)] == list(range(1, 31))
    assert client.info()["shardkv_data_plane"] == "compiled"
    client.set("late", b"x" * 100_000, px=200)
    assert client.pipeline().pttl("early").pttl("late").strlen("late").execute() == [100, 200, 100_000]
    client.clock.advance(0.15)
    assert (client.get("early"), client.exists("late")) == (None, 1)
    assert client.pipeline(transaction=False).select(3).incr("count").flushall().incr("count").execute()[1::2] == [1, 1]
    assert gc.isenabled()
