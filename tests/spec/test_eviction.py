"""The memory limit: eviction, OOM errors and notifications."""

from random import Random

import pytest

from shardkv.config import Config
from shardkv.extensions import PURE
from shardkv.keyspace.database import Database
from shardkv.keyspace.slots import SLOT_COUNT, key_slot
from shardkv.persist.loading import LoadProgress
from shardkv.state.keys import maxmemory
from tests.spec.full_node import OUT, told
from tests.support.accounting import assert_counted
from tests.support.engine_client import EngineClient, FastPathClient, decode_all, refused
from tests.support.wire_replies import Push

#: More than an empty node uses.
ROOM = 4 * 2**20
VALUE = "x" * 350


def limited(kv: EngineClient, policy: str, room: int = ROOM) -> None:
    kv("CONFIG", "SET", "maxmemory", room, "maxmemory-policy", policy)


def fill(kv: EngineClient, count: int, prefix: str = "key", *options: str) -> None:
    for number in range(count):
        kv("SET", f"{prefix}:{number}", VALUE, *options)


# ---- the limit


@pytest.mark.parametrize(
    "policy", ["allkeys-lru", "allkeys-lfu", "allkeys-random", "volatile-lru", "volatile-lfu", "volatile-random"]
)
def test_eviction_keeps_memory_below_maxmemory_during_writes(kv: EngineClient, policy: str) -> None:
    limited(kv, policy)
    fill(kv, 8000, "key", *(("EX", "1000") if policy.startswith("volatile") else ()))
    kv.engine.keys.memory.measure()
    assert int(told(kv, "memory", "used_memory")) <= ROOM * 1.05
    assert 1000 < kv("DBSIZE") < 8000
    assert int(told(kv, "stats", "evicted_keys")) == 8000 - kv("DBSIZE")
    kv.db.check()
    assert_counted(kv)


def test_noeviction_refuses_writes_and_keeps_all_keys(kv: EngineClient) -> None:
    limited(kv, "noeviction")
    with refused(OUT):
        fill(kv, 20_000)
    keys = kv("DBSIZE")
    assert keys > 1000
    assert kv("GET", "key:0") == VALUE
    kv("DEL", *(f"key:{number}" for number in range(5000)))
    kv("SET", "key:0", VALUE)
    assert told(kv, "stats", "evicted_keys") == "0"


def test_maxmemory_applies_at_once_with_many_small_databases(kv: EngineClient) -> None:
    for index in range(16):
        kv("SELECT", index)
        kv("SET", "name", "ada")
    kv("CONFIG", "SET", "maxmemory", 1)
    kv("MULTI")
    with refused(OUT):
        kv("SET", "name", "eve")
    kv("DISCARD")
    assert_counted(kv)


def test_volatile_policies_keep_keys_without_an_expiry(kv: EngineClient) -> None:
    limited(kv, "volatile-random")
    fill(kv, 1000)
    fill(kv, 8000, "volatile", "EX", "1000")
    assert kv("EXISTS", *(f"key:{number}" for number in range(1000))) == 1000
    kv("CONFIG", "SET", "maxmemory", 1)
    with refused(OUT):
        kv("SET", "more", "x")
    assert kv("DBSIZE") == 1000


def test_volatile_ttl_evicts_the_keys_that_expire_soonest(kv: EngineClient) -> None:
    limited(kv, "volatile-ttl")
    kv("CONFIG", "SET", "maxmemory-samples", 10)
    order = list(range(3000))
    Random(1).shuffle(order)
    for number in order:
        kv("SET", f"key:{number}", VALUE, "EX", 1000 + number)
    kv("CONFIG", "SET", "maxmemory", int(told(kv, "memory", "used_memory")) - 200_000)
    kv("PING")
    left = [number for number in order if kv("EXISTS", f"key:{number}")]
    gone = set(order) - set(left)
    assert len(gone) > 200
    assert sum(gone) / len(gone) < 0.4 * sum(left) / len(left)


def test_lru_evicts_the_least_recently_used_keys(kv: EngineClient) -> None:
    limited(kv, "allkeys-lru")
    kv("CONFIG", "SET", "maxmemory-samples", 10)
    fill(kv, 2000, "old")
    kv.wait(5000)
    fill(kv, 2000, "new")
    for number in range(1000):
        kv("GET", f"old:{number}")
    kv("CONFIG", "SET", "maxmemory", int(told(kv, "memory", "used_memory")) - 200_000)
    kv("PING")
    missing = [f"old:{number}" for number in range(1000, 2000) if not kv("EXISTS", f"old:{number}")]
    assert 300 < 4000 - kv("DBSIZE") < 1.3 * len(missing)


def test_lfu_evicts_the_least_frequently_used_keys(kv: EngineClient) -> None:
    limited(kv, "allkeys-lfu")
    kv("CONFIG", "SET", "lfu-log-factor", 0, "maxmemory-samples", 10)
    fill(kv, 4000)
    for _ in range(5):
        for number in range(2000):
            kv("GET", f"key:{number}")
    kv("CONFIG", "SET", "maxmemory", int(told(kv, "memory", "used_memory")) - 200_000)
    kv("PING")
    seldom = sum(1 for number in range(2000, 4000) if not kv("EXISTS", f"key:{number}"))
    assert 300 < 4000 - kv("DBSIZE") < 1.2 * seldom


def test_lowering_maxmemory_evicts_without_another_request(kv: EngineClient) -> None:
    fill(kv, 3000)
    limited(kv, "allkeys-random", 2**30)
    kv("CONFIG", "SET", "maxmemory", 1)
    assert kv.engine.deadline == kv.now
    while kv.engine.deadline is not None:
        kv.wait(0)
    assert kv("DBSIZE") == 0


def test_eviction_pauses_at_its_time_limit_and_resumes(kv: EngineClient) -> None:
    limited(kv, "allkeys-lru", 2**30)
    kv("CONFIG", "SET", "maxmemory-eviction-tenacity", 0)
    fill(kv, 3000)
    kv("CONFIG", "SET", "maxmemory", 1)
    kv("SET", "k", "v")  # accepted while eviction is in progress
    assert 0 < kv("DBSIZE") < 3001
    assert int(told(kv, "stats", "current_eviction_exceeded_time")) >= 0
    kv("CONFIG", "SET", "maxmemory-eviction-tenacity", 100)
    assert kv("DBSIZE") == 0
    with refused(OUT):
        kv("SET", "k", "v")


def test_keys_of_every_database_are_evicted(kv: EngineClient) -> None:
    limited(kv, "allkeys-random", 2**30)
    fill(kv, 1000)
    kv("SELECT", 3)
    fill(kv, 1000)
    kv("CONFIG", "SET", "maxmemory", int(told(kv, "memory", "used_memory")) - 100_000)
    assert kv("DBSIZE") < 1000
    kv("SELECT", 0)
    assert kv("DBSIZE") < 1000
    assert_counted(kv)


def test_nothing_is_evicted_while_data_are_loaded_or_clients_are_paused(kv: EngineClient) -> None:
    fill(kv, 100)
    limited(kv, "allkeys-lru", 2**30)
    kv.engine.begin_loading(LoadProgress(kv.now // 1000, 1))
    kv("CONFIG", "SET", "maxmemory", 1)
    assert kv.db.size == 100
    kv("CLIENT", "PAUSE", 1000, "WRITE")
    kv.engine.end_loading()
    assert kv("DBSIZE") == 100
    kv("CLIENT", "UNPAUSE")
    assert kv("DBSIZE") == 0


def test_a_replica_leaves_eviction_to_its_primary_by_default(kv: EngineClient) -> None:
    fill(kv, 100)
    kv("REPLICAOF", "127.0.0.1", 1)
    limited(kv, "allkeys-lru", 1)
    assert kv("DBSIZE") == 100
    kv("CONFIG", "SET", "replica-ignore-maxmemory", "no")
    assert kv("DBSIZE") == 0


def test_a_snapshot_larger_than_maxmemory_is_loaded_whole_before_eviction(kv: EngineClient) -> None:
    kv.engine.begin_loading(LoadProgress(kv.now // 1000, 1))
    limited(kv, "allkeys-random", ROOM)
    for number in range(20_000):
        kv.db.put(b"key:%d" % number, VALUE.encode())
    kv.engine.end_loading()
    while kv.engine.deadline is not None:
        kv.wait(1)
    assert 1000 < kv("DBSIZE") < 20_000
    assert_counted(kv)


@pytest.mark.parametrize("policy", ["noeviction", "allkeys-lru", "volatile-lru"])
def test_a_pipeline_gets_the_same_oom_errors_as_single_requests(policy: str) -> None:
    one_by_one, whole = EngineClient(), EngineClient()
    requests = [("SET", f"more:{number}", VALUE) for number in range(400)]
    for kv in (one_by_one, whole):
        limited(kv, policy, 2**30)
        fill(kv, 1000)
        kv("CONFIG", "SET", "maxmemory", int(told(kv, "memory", "used_memory")) + 80_000)
    replies = b"".join(one_by_one.pipeline(request) for request in requests)
    assert whole.pipeline(*requests) == replies
    if policy == "allkeys-lru":
        assert b"OOM" not in replies
    else:
        assert 50 < replies.count(b"+OK") < 390
        assert replies.endswith(b"-" + OUT.encode() + b"\r\n")


@pytest.mark.skipif(PURE, reason="it tests the compiled fast path")
def test_keys_are_evicted_before_a_pipeline_of_writes() -> None:
    kv = FastPathClient()
    limited(kv, "allkeys-lru")
    fill(kv, 8000)
    accounting = kv.engine.keys.memory.accounting
    kv("CONFIG", "RESETSTAT")
    kv.wait(1000)
    sent = kv.propagated()
    for start in range(0, 960, 16):
        before = len(sent)
        kv.pipeline(*(("SET", f"more:{number}", VALUE) for number in range(start, start + 16)))
        assert accounting.size <= accounting.limit
        verbs = [words[0] for words in sent[before:]]
        assert verbs == sorted(verbs)  # DEL before SET
        assert verbs.count(b"SET") == 16
    assert sum(words[0] == b"DEL" for words in sent) > 900
    assert kv("EXISTS", *(f"more:{number}" for number in range(960))) > 900
    assert told(kv, "commandstats", "cmdstat_set").startswith("calls=960,")
    kv.db.check()
    assert_counted(kv)


# ---- notifications and propagation


def test_eviction_propagates_one_del_for_each_key(kv: EngineClient) -> None:
    kv("MSET", "a", 1, "b", 2)
    limited(kv, "allkeys-random", 2**30)
    sent = kv.propagated()
    kv("CONFIG", "SET", "maxmemory", 1)
    kv("PING")
    assert sorted(sent) == [[b"DEL", b"a"], [b"DEL", b"b"]]


def test_lazy_eviction_propagates_unlink(kv: EngineClient) -> None:
    kv("SET", "a", 1)
    limited(kv, "allkeys-random", 2**30)
    sent = kv.propagated()
    kv("CONFIG", "SET", "lazyfree-lazy-eviction", "yes", "maxmemory", 1)
    kv("PING")
    assert sent == [[b"UNLINK", b"a"]]


def test_eviction_publishes_a_keyspace_event(kv: EngineClient) -> None:
    kv("SET", "a", 1)
    kv("CONFIG", "SET", "notify-keyspace-events", "Ee")
    ear = kv.other(resp3=True)
    ear.send("SUBSCRIBE", "__keyevent@0__:evicted")
    ear.taken()
    limited(kv, "allkeys-random", 1)
    kv("PING")
    [event] = decode_all(ear.taken())
    assert event[-1] == b"a"


def test_exec_fails_if_a_watched_key_is_evicted(kv: EngineClient) -> None:
    kv("SET", "a", 1)
    kv("WATCH", "a")
    kv("MULTI")
    kv("PING")
    limited(kv.other(), "allkeys-random", 1)
    assert kv("EXEC") is None


def test_eviction_invalidates_tracked_keys(kv: EngineClient) -> None:
    cache = kv.other(resp3=True)
    cache("CLIENT", "TRACKING", "ON")
    kv("SET", "a", 1)
    cache("GET", "a")
    limited(kv, "allkeys-random", 1)
    kv("PING")
    [push] = decode_all(cache.taken())
    assert push[1] == [b"a"]


def test_latency_latest_reports_eviction(kv: EngineClient) -> None:
    fill(kv, 3000)
    kv("CONFIG", "SET", "latency-monitor-threshold", 1, "maxmemory-eviction-tenacity", 100)
    limited(kv, "allkeys-random", 1)
    kv("PING")
    assert "eviction-cycle" in [event[0] for event in kv("LATENCY", "LATEST")]


# ---- what is refused


def test_oom_refuses_a_transaction_both_when_queueing_and_at_exec(kv: EngineClient) -> None:
    kv("MULTI")
    kv("SET", "a", 1)
    limited(kv.other(), "noeviction", 1)
    with refused(f"EXECABORT Transaction discarded because of: {OUT}"):
        kv("EXEC")
    kv("MULTI")
    assert kv("GET", "a") == "QUEUED"
    assert kv("EXEC") == [None]
    kv("MULTI")
    with refused(OUT):
        kv("SET", "a", 1)
    with refused("EXECABORT Transaction discarded because of previous errors."):
        kv("EXEC")


def test_oom_refusals_are_counted(kv: EngineClient) -> None:
    limited(kv, "noeviction", 1)
    kv("CONFIG", "RESETSTAT")
    with refused(OUT):
        kv("SET", "a", 1)
    assert "rejected_calls=1,failed_calls=0" in told(kv, "commandstats", "cmdstat_set")
    assert told(kv, "errorstats", "errorstat_OOM") == "count=1"


def test_a_script_that_has_written_may_go_on_writing_above_maxmemory(kv: EngineClient) -> None:
    kv("RPUSH", "l", 1, 2)
    limited(kv, "noeviction", 1)
    script = "redis.call('lpop', KEYS[1]) return redis.call('rpush', KEYS[1], 3)"
    assert kv("EVAL", script, 1, "l") == 2


def test_the_flags_of_a_script_decide_whether_it_runs_above_maxmemory(kv: EngineClient) -> None:
    limited(kv, "noeviction", 1)
    with refused(OUT):
        kv("EVAL", "#!lua\nreturn redis.call('set', KEYS[1], 1)", 1, "k")
    kv("EVAL", "#!lua flags=allow-oom\nreturn redis.call('set', KEYS[1], 1)", 1, "k")
    assert kv("EVAL", "#!lua flags=no-writes\nreturn redis.call('get', KEYS[1])", 1, "k") == "1"


# ---- the accounting


@pytest.fixture
def counted(kv: EngineClient) -> EngineClient:
    """A client of a node that has a limit, with room for everything."""
    limited(kv, "allkeys-lru", 2**40)
    return kv


def used(kv: EngineClient) -> int:
    return kv.engine.keys.memory.accounting.used


@pytest.mark.parametrize(
    "requests",
    [
        ["SET k v", "SET k vvvvvvvvvvvvvvvvvvvvvvvvvvvvvvvvvvvvvvvvv", "APPEND k vvvvvvvv", "DEL k"],
        ["SET k v EX 100", "PERSIST k", "EXPIRE k 50", "EXPIRE k 60", "GETDEL k"],
        ["INCR k", "INCR k", "INCRBYFLOAT k 1.5", "SET k x", "UNLINK k"],
        ["SETRANGE k 10000 x", "SETBIT k 900000 1", "BITFIELD k SET u8 2000000 1", "GETSET k v", "DEL k"],
        ["MSET a 1 b 2 c 3", "RENAME a b", "COPY b d", "MOVE d 3", "DEL b c", "SELECT 3", "DEL d"],
        ["RPUSH l a b c", "LPUSH l d", "LPOP l", "LMOVE l m LEFT RIGHT", "LTRIM l 1 1", "DEL l m"],
        ["HSET h f v g w", "HINCRBY h n 1", "HDEL h f", "HPEXPIRE h 1000 FIELDS 1 g", "DEL h"],
        ["SADD s 1 2 3", "SADD s x", "SPOP s", "SMOVE s t x", "SUNIONSTORE u s t", "DEL s t u"],
        ["ZADD z 1 a 2 b", "ZINCRBY z 1 a", "ZPOPMIN z", "ZRANGESTORE y z 0 -1", "DEL z y"],
        ["XADD x 1 f v", "XGROUP CREATE x g 0", "XREADGROUP GROUP g c STREAMS x >", "XACK x g 1-0", "DEL x"],
        ["PFADD p a b c", "PFADD q d", "PFMERGE p q", "PFCOUNT p q", "DEL p q"],
        ["GEOADD g 1 1 a", "GEOSEARCHSTORE h g FROMLONLAT 1 1 BYRADIUS 10 km", "SORT g BY nosort STORE s", "DEL g h s"],
        ["SET a 1", "SWAPDB 0 4", "SET b 2", "FLUSHALL"],
        ["SET a 1", "SELECT 2", "SET b 2", "FLUSHDB", "SELECT 0", "DEL a"],
    ],
)
def test_deleted_keys_leave_nothing_in_the_accounting(counted: EngineClient, requests: list[str]) -> None:
    for request in requests:
        counted.raw(*request.split())
        assert_counted(counted)
    while counted.engine.deadline is not None:
        counted.wait(1)
    assert used(counted) == 0


@pytest.mark.parametrize(("move", "database", "name"), [(("RENAME", "l", "m"), 0, "m"), (("MOVE", "l", 3), 3, "l")])
def test_a_moved_collection_leaves_nothing_in_the_accounting(
    counted: EngineClient, move: tuple[str | int, ...], database: int, name: str
) -> None:
    counted.pipeline(
        ("SADD", "l", *(f"member{number}" for number in range(99))), ("SADD", "l", "a"), ("SADD", "l", "b")
    )
    counted.pipeline(move, ("SELECT", database))
    assert (counted("DEL", name), used(counted)) == (1, 0)


def test_a_pipeline_adds_as_much_used_memory_as_single_requests(counted: EngineClient) -> None:
    counted.pipeline(*(("SET", f"key:{number}", VALUE) for number in range(100)))
    one_by_one = counted.other()
    before = used(counted)
    for number in range(100):
        one_by_one("SET", f"yek:{number}", VALUE)
    assert used(counted) == 2 * before
    counted.pipeline(*(("INCR", f"n:{number}") for number in range(10)))
    counted.pipeline(*(("RPUSH", "l", VALUE) for _ in range(100)))
    assert_counted(counted)


def test_setting_a_policy_stamps_the_existing_keys_in_steps(kv: EngineClient, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(maxmemory, "FIRST_STAMPS", 20e-6)
    monkeypatch.setattr(maxmemory, "NEXT_STAMPS", 200e-6)
    fill(kv, 2000)
    limited(kv, "allkeys-lfu", 2**40)
    assert kv.engine.deadline is not None
    kv("SET", "key:1", "short")
    kv("DEL", "key:2")
    fill(kv, 100, "more")
    while kv.engine.deadline is not None:
        kv.wait(1)
    assert all(kv.db.values[key_slot(key)].stamp(key) for key in kv.db)


def test_maxmemory_applies_once_all_keys_have_stamps(kv, monkeypatch):
    monkeypatch.setattr(maxmemory, "FIRST_STAMPS", 0)
    monkeypatch.setattr(maxmemory, "NEXT_STAMPS", 0)  # one slot a step
    fill(kv, 500)
    limit = int(told(kv, "memory", "used_memory")) - 100 * len(VALUE)
    limited(kv, "allkeys-lfu", limit)
    memory = kv.engine.keys.memory
    fill(kv, 10, "more")
    assert not memory.pressed
    assert not memory.has_room(2 * limit)
    assert kv("DBSIZE") == 510
    while kv.engine.deadline is not None:
        kv.wait(1)
    assert 0 < kv("DBSIZE") < 450


def test_used_memory_is_the_same_with_and_without_maxmemory(kv: EngineClient) -> None:
    empty = int(told(kv, "memory", "used_memory"))
    fill(kv, 100)
    kv("RPUSH", "list", *[VALUE] * 100)
    unlimited = int(told(kv, "memory", "used_memory"))
    assert 200 * len(VALUE) < unlimited - empty < 400 * len(VALUE)
    limited(kv, "allkeys-lru", 2**40)
    assert int(told(kv, "memory", "used_memory")) == unlimited


def test_a_list_counts_for_its_bytes_whichever_elements_are_at_its_head(counted: EngineClient) -> None:
    for first in range(0, 20_000, 1000):
        counted("LPUSH", "queue", *(f"job:{number}" for number in range(first, first + 1000)))
    before = used(counted)
    for _ in range(100):
        counted("LPUSH", "queue", "x" * 10_000)
    assert 1_000_000 < used(counted) - before < 1_130_000


def test_used_memory_counts_the_keys_that_a_database_takes_over(counted: EngineClient) -> None:
    fill(counted, 10, "old")
    loaded = Database(0, bytearray(SLOT_COUNT))
    loaded.put(b"text", bytes(10_000))
    loaded.put(b"bits", bytearray(10_000))
    counted.db.take_over(loaded)
    assert 20_000 < used(counted) < 24_000
    assert_counted(counted)
    counted("DEL", "text", "bits")
    assert used(counted) == 0


def test_replica_buffers_do_not_count_against_maxmemory(counted: EngineClient) -> None:
    replica = counted.other()
    replica.send("PSYNC", "?", -1)
    memory, limits = counted.engine.keys.memory, counted.engine.clients.limits
    memory.measure()
    room = memory.accounting.limit
    replica.session.unsent = 2**20
    limits.weigh(replica.session)
    replica.session.unsent = 0  # it is being sent, and has not been weighed again
    memory.measure()
    assert memory.accounting.limit == room


@pytest.mark.parametrize(
    "question", ["EXISTS h h", "TYPE h", "TTL h", "MEMORY USAGE h", "OBJECT ENCODING h", "TOUCH h h", "PERSIST h"]
)
def test_commands_that_inspect_a_key_leave_its_value_embedded(kv: EngineClient, question: str) -> None:
    kv("HSET", "h", *(word for number in range(100) for word in (number, "v" * 50)))
    kv.db.check_in(len(kv.db.checked_out))
    kv.raw(*question.split())
    assert not kv.db.checked_out
    assert (kv("TYPE", "h"), kv("OBJECT", "ENCODING", "h")) == ("hash", "listpack")


def test_info_and_memory_stats_report_the_same_memory(counted: EngineClient) -> None:
    fill(counted, 100)
    stats = counted("MEMORY", "STATS")
    assert isinstance(stats, list | dict)
    pairs = dict(zip(stats[::2], stats[1::2], strict=True)) if isinstance(stats, list) else stats
    assert int(told(counted, "memory", "used_memory")) == pairs["total.allocated"]
    assert int(told(counted, "memory", "used_memory_dataset")) == pairs["dataset.bytes"]
    assert told(counted, "memory", "maxmemory") == str(2**40)
    assert told(counted, "memory", "maxmemory_policy") == "allkeys-lru"


# ---- use


def test_object_idletime_is_kept_per_key_under_lru(counted: EngineClient) -> None:
    counted("MSET", "{t}a", 1, "{t}b", 2)
    counted.wait(10_000)
    counted("GET", "{t}a")
    assert counted("OBJECT", "IDLETIME", "{t}a") == 0
    assert counted("OBJECT", "IDLETIME", "{t}b") == 10
    counted("EXISTS", "{t}b")
    counted("TYPE", "{t}b")
    assert counted("OBJECT", "IDLETIME", "{t}b") == 10
    counted("TOUCH", "{t}b")
    assert counted("OBJECT", "IDLETIME", "{t}b") == 0


def test_client_no_touch_leaves_the_idle_time_unchanged(counted: EngineClient) -> None:
    counted("SET", "k", "v")
    counted.wait(10_000)
    counted("CLIENT", "NO-TOUCH", "ON")
    counted("GET", "k")
    assert counted("OBJECT", "IDLETIME", "k") == 10
    counted("TOUCH", "k")
    assert counted("OBJECT", "IDLETIME", "k") == 0


def test_object_freq_grows_logarithmically_and_decays(kv: EngineClient) -> None:
    kv("CONFIG", "SET", "maxmemory-policy", "allkeys-lfu")
    kv("SET", "k", "v")
    assert kv("OBJECT", "FREQ", "k") == 5
    for _ in range(1000):
        kv("GET", "k")
    often = kv("OBJECT", "FREQ", "k")
    assert 15 < often < 40  # about 2 * sqrt(1000 / 10)
    kv.wait(3 * 60_000)
    assert kv("OBJECT", "FREQ", "k") == often - 3
    kv("CONFIG", "SET", "lfu-decay-time", 0)
    assert kv("OBJECT", "FREQ", "k") == often


def test_restore_sets_the_idle_time_or_frequency(counted: EngineClient) -> None:
    counted("SET", "k", "v")
    dumped = counted.raw("DUMP", "k").split(b"\r\n", 1)[1][:-2]
    counted("RESTORE", "idle", 0, dumped, "IDLETIME", 1000)
    assert counted("OBJECT", "IDLETIME", "idle") == 1000
    counted("CONFIG", "SET", "maxmemory-policy", "volatile-lfu")
    counted("RESTORE", "often", 0, dumped, "FREQ", 77)
    assert counted("OBJECT", "FREQ", "often") == 77


def test_maxmemory_in_the_configuration_file_applies_from_the_start() -> None:
    config = Config()
    config.set([(b"maxmemory", b"4mb"), (b"maxmemory-policy", b"allkeys-lru")])
    kv = EngineClient(config=config)
    fill(kv, 12_000)
    assert kv("DBSIZE") < 12_000


# ---- client-side caches


@pytest.mark.parametrize("mode", [(), ("NOLOOP",)])
def test_eviction_sends_an_invalidation_to_every_reader_of_the_key(kv: EngineClient, mode: tuple[str, ...]) -> None:
    """Keys are evicted between commands, when the latest reader may seem to be waiting for a reply."""
    limited(kv, "allkeys-lru")
    clients = {kv.other(resp3=True): set() for _ in range(2)}
    for client in clients:
        client("CLIENT", "TRACKING", "ON", *mode)
    for number in range(400):
        for name, (client, cached) in enumerate(clients.items()):
            hits, page = f"hits:{name}", f"page:{name}:{number}"
            requests = [("INCR", hits), ("GET", hits), ("SET", page, "x" * 20_000), ("GET", page)]
            for frame in decode_all(client.pipeline(*requests)):
                if isinstance(frame, Push):
                    cached -= set(frame[1])
                elif frame == b"x" * 20_000:
                    cached.add(page.encode())
    assert int(told(kv, "stats", "evicted_keys")) > 400
    for client, cached in clients.items():
        cached -= {key for push in decode_all(client.taken()) for key in push[1]}
    kv("CONFIG", "SET", "maxmemory", 0)
    for cached in clients.values():
        assert kv("EXISTS", *cached) == len(cached)


# ---- several databases, and values of very different sizes


@pytest.mark.parametrize("policy", ["allkeys-lru", "volatile-lru", "allkeys-lrm"])
@pytest.mark.parametrize("swaps", [False, True])
def test_old_keys_go_before_those_of_a_database_that_was_opened_later(
    kv: EngineClient, policy: str, swaps: bool
) -> None:
    limited(kv, policy)
    kv.wait(60_000)
    fill(kv, 7000, "old", "EX", "1000")
    kv.wait(10_000)
    kv("SELECT", 1)
    fill(kv, 300, "session", "EX", "1000")
    kv("SWAPDB", 0, 1) if swaps else kv("SELECT", 0)
    kv.wait(1000)
    fill(kv, 1000, "new", "EX", "1000")
    kv("SELECT", 0 if swaps else 1)
    assert kv("DBSIZE") > 285


def test_a_key_keeps_its_frequency_when_it_is_renamed_or_moved(kv: EngineClient) -> None:
    limited(kv, "allkeys-lfu")
    kv("SET", "a", "v")
    kv("RESTORE", "b", 0, kv("DUMP", "a"), "FREQ", 100)
    kv("RENAME", "b", "a")
    kv("MOVE", "a", 1)
    kv("SELECT", 1)
    assert kv("OBJECT", "FREQ", "a") >= 100


@pytest.mark.parametrize("policy", ["allkeys-lru", "volatile-lru", "volatile-ttl"])
@pytest.mark.parametrize("size", [60_000, 200_000])
def test_eviction_stops_at_the_key_that_makes_room(kv: EngineClient, policy: str, size: int) -> None:
    limited(kv, policy, 1 << 30)
    for number in range(100):
        kv("SET", f"large:{number}", bytes(size), "EX", 100)
    kv.wait(10_000)
    fill(kv, 3000, "small", "EX", "1000")
    limit = int(told(kv, "memory", "used_memory")) - 300_000
    kv("CONFIG", "SET", "maxmemory-eviction-tenacity", 100, "maxmemory", limit)
    assert 0 <= limit - int(told(kv, "memory", "used_memory")) < size + 1.2 * maxmemory.SPARE_BYTES


def test_random_eviction_takes_equally_many_keys_from_each_database(kv: EngineClient) -> None:
    fill(kv, 2000)
    limited(kv, "allkeys-random", 2 * ROOM)
    kv("SELECT", 1)
    for number in range(500):
        kv("SET", number, bytes(30_000))
    large_ones = 500 - kv("DBSIZE")
    kv("SELECT", 0)
    assert large_ones / 2 < 2000 - kv("DBSIZE") < 2 * large_ones
