"""The handlers of DUMP and RESTORE do what the Python commands do, also for other clients and for replicas."""

from random import Random

import pytest

from shardkv.persist.rdb.payload import sealed
from shardkv.values import listpack
from tests.properties.handler_calls import calls_the_python_function
from tests.support.accounting import assert_counted
from tests.support.engine_client import BEGIN, EngineClient, FastPathClient

from . import fast_path_comparison as common

SMALL = ["SET k text", "SET k 12", f"SET k {'x' * 2000}", "HSET k f 1 g v", f"HSET k f {'v' * 100}", "RPUSH k a 1"]
SMALL += ["SADD k a 1", "SADD k 1 70000", "ZADD k 1.5 a 2 b", f"SADD k {'a' * 40} {'b' * 40}"]
OTHERS = [f"SET k {'x' * 20_000}", "XADD k 1 f v", "HSETEX k PX 50 FIELDS 1 f v", f"ZADD k 1 {'m' * 100}"]
OPTIONS = ["REPLACE"] * 6 + ["", "replace absttl", "REPLACE IDLETIME 9", "REPLACE FREQ 9", "FREQ 256", "IDLETIME"]
OPTIONS += ["REPLACE IDLETIME 1 FREQ 1", "REPLACE ABSTTL"]
SETUPS = {
    "plain": "PING",
    "lru": "CONFIG SET maxmemory 1gb maxmemory-policy allkeys-lru",
    "lfu": "CONFIG SET maxmemory 1gb maxmemory-policy allkeys-lfu",
    "events": "CONFIG SET notify-keyspace-events KEA",
    "all events": "CONFIG SET notify-keyspace-events KEAnmoc",
    "low limits": "CONFIG SET hash-max-listpack-entries 1 set-max-intset-entries 1 set-max-listpack-entries 1 "
    "zset-max-listpack-entries 1 list-max-listpack-size 1 rdbcompression no",
}


def bodies_of(requests: list[str]) -> list[bytes]:
    kv, bodies = EngineClient(), []
    for request in requests:
        kv("DEL", "k")
        kv(*request.split())
        bodies.append(kv.raw("DUMP", "k").partition(b"\r\n")[2][:-12])
    return bodies


def a_payload(rng: Random, bodies: list[bytes]) -> bytes:
    body = bytearray(rng.choice(bodies))
    if rng.random() < 0.1:
        body[rng.randrange(len(body))] = rng.randrange(256)
    payload = sealed(bytes(body) + b"?" * (rng.random() < 0.02), rng.choice((10, 10, 12, 14, 14, 80, 81, 0, 18)))
    return rng.choices((payload, payload[:-8] + bytes(8), payload[:-1] + b"?", payload[:5]), (20, 1, 1, 1))[0]


@pytest.mark.parametrize("version", [10, 14, 80])
def test_the_handlers_take_small_values_themselves(version: int) -> None:
    kv = FastPathClient()
    for body in bodies_of(SMALL):
        kv("DEL", "k")
        assert not calls_the_python_function(kv, ["RESTORE", "k", 5, sealed(body, version), "IDLETIME", 1])
        assert not calls_the_python_function(kv, ["DUMP", "k"])


@pytest.mark.parametrize("setup", SETUPS)
def test_they_have_the_effects_of_the_python_commands(setup: str, seed: int) -> None:
    rng, pack = Random(seed), listpack.encode([b"a", b"b"])
    bodies = [*bodies_of(SMALL + OTHERS), bytes((20, len(pack))) + pack]  # Only Redis writes a set as a listpack.
    clients = FastPathClient(), EngineClient()
    sent, others = [kv.propagated() for kv in clients], []
    for kv in clients:
        kv(*SETUPS[setup].split())
        others.append([kv.other() for _ in range(4)])
        others[-1][0].pipeline(["PSUBSCRIBE", "__key*"])
        others[-1][1].pipeline(["HELLO", 3], ["CLIENT", "TRACKING", "ON"])
    for _ in range(400):
        key, ttl = rng.choice("abc"), rng.choice((0, 0, 0, 5, 9000, BEGIN + 9000, -1))
        words = ["RESTORE", key, ttl, a_payload(rng, bodies), *rng.choice(OPTIONS).split()]
        forms = [words], [["MULTI"], words, ["EXEC"]], [["EVAL", "return redis.pcall(unpack(ARGV))", 0, *words]]
        step = [*rng.choice(forms), [rng.choice(("DUMP", "PEXPIRETIME")), rng.choice("abc")], ["OBJECT", "FREQ", key]]
        step += rng.choices(([], [["DEL", key]], [["BLESS", "SET", key, "NO-EVICT"]]), (10, 5, 1))[0]
        outcomes, wait = [], rng.choice((0, 0, 3, 1500))
        for kv, (subscriber, cache, watcher, worker) in zip(clients, others, strict=True):
            cache.pipeline(["TYPE", "a"])
            watcher.pipeline(["WATCH", "b"])
            if worker.session.blocked is None:
                worker.pipeline(["BLPOP", "c", 0])
            kv.wait(wait)
            replies, heard = kv.pipeline(*step), [each.taken() for each in (subscriber, cache, worker)]
            uses = common.uses(kv.db) if kv.db.usage else None
            outcomes.append((replies, heard, uses, common.state(kv), common.broken(kv), sorted(kv.db.blessed)))
            assert_counted(kv)
        assert outcomes[0] == outcomes[1], step
    assert sent[0] == sent[1]
    assert common.counted(clients[0]) == common.counted(clients[1])
