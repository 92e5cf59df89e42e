"""Counters and logs that monitoring reads, as Redis has them."""

import pytest

from tests.support.engine_client import EngineClient, Word


@pytest.mark.parametrize("option", ["masteruser", "primaryuser", "primaryauth"])
def test_the_login_for_the_primary_is_hidden_in_the_slow_log(kv: EngineClient, option: str) -> None:
    kv("CONFIG", "SET", "slowlog-log-slower-than", 0)
    kv("CONFIG", "SET", option, "secret")
    assert kv("SLOWLOG", "GET", 1)[0][3] == ["CONFIG", "SET", option, "(redacted)"]


def test_lmove_counts_as_one_change(kv: EngineClient) -> None:
    kv.pipeline(["RPUSH", "from", "a", "b"], ["RPUSH", "to", "c"])
    before = kv.db.dirty
    kv("LMOVE", "from", "to", "LEFT", "LEFT")
    assert kv.db.dirty == before + 1


def test_a_blocked_command_that_loses_its_permission_counts_as_rejected(kv: EngineClient, other: EngineClient) -> None:
    kv("ACL", "SETUSER", "worker", "on", "nopass", "+@all", "~*")
    other("AUTH", "worker", "any")
    other.send("BLPOP", "jobs", 0)
    kv("ACL", "SETUSER", "worker", "resetkeys")
    kv("RPUSH", "jobs", "job")
    assert other.taken().startswith(b"-NOPERM")
    assert "cmdstat_blpop:calls=0,usec=0,usec_per_call=0.00,rejected_calls=1,failed_calls=0" in kv("INFO", "all")


def field(kv: EngineClient, name: str) -> int:
    return int(kv("INFO", "all").split(f"\n{name}:")[1].split()[0])


@pytest.mark.parametrize(
    ("script", "count"),
    [
        ("return redis.call('SET', 'k', ARGV[1])", 1),
        ("return redis.call('SET', 'k', redis.call('GET', 'missing'))", 1),
        ("return redis.call()", 1),
        ("return redis.pcall('SET', 'k', {})", 1),
        ("redis.pcall('SET', 'k', {})", 0),
        ("pcall(redis.call, 'SET', 'k', {})", 0),
        ("redis.setresp(4)", 1),
        ("redis.sha1hex()", 1),
        ("redis.log()", 1),
        ("redis.acl_check_cmd('NO-SUCH-COMMAND')", 1),
        ("return redis.call('NO-SUCH-COMMAND')", 1),
        ("return redis.call('INCRBY', 'k', 'x')", 1),
        ("redis.pcall('INCRBY', 'k', 'x') return redis.call('GET', {})", 2),
        ("local nested = {} nested[1] = nested return nested", 1),
    ],
)
def test_each_error_of_a_script_is_counted_once(kv: EngineClient, script: str, count: int) -> None:
    for _ in range(2):  # The fast path starts only a script that it knows.
        kv.raw("EVAL", script, 0)
    assert field(kv, "total_error_replies") == 2 * count
    assert kv.engine.statistics.stats.errors == ({"ERR": 2 * count} if count else {})


def test_the_errors_for_single_items_of_a_write_are_counted(kv: EngineClient) -> None:
    kv("TS.CREATE", "series")
    kv("TS.MADD", "missing", 1, 1, "series", 1, 1, "missing", 2, 2)
    assert field(kv, "total_error_replies") == 2


MEGABYTE = "x" * 2**20


@pytest.mark.parametrize(
    "burst",
    [
        [*(["SET", key, MEGABYTE] for key in range(20)), ["DEL", *range(20)]],
        [*(["SET", key, MEGABYTE] for key in range(20)), ["FLUSHALL"]],
        [["SETRANGE", "k", 20 * 2**20, "x"], ["DEL", "k"]],
        [["MULTI"], ["SETBIT", "k", 8 * 20 * 2**20, 1], ["SET", "k", 1], ["EXEC"]],
        [["EVAL", "for i = 1, 20 do redis.call('SET', i, ARGV[1]) end redis.call('FLUSHALL')", 0, MEGABYTE]],
    ],
    ids=["deleted", "flushed", "padded", "transaction", "script"],
)
def test_the_peak_of_memory_has_a_burst_that_nobody_has_asked_about(kv: EngineClient, burst: list[list[Word]]) -> None:
    before = field(kv, "used_memory")
    kv.pipeline(*burst)
    kv.engine.keys.databases.free(lambda: False)
    peak = field(kv, "used_memory_peak")
    assert 20 * 2**20 <= peak - before < 24 * 2**20
    assert field(kv, "used_memory") - before < 2 * 2**20
    assert kv("MEMORY", "STATS")[:2] == ["peak.allocated", peak]
    kv.wait(5000)
    assert field(kv, "used_memory_peak_time") == kv.now // 1000 - 5


def test_the_largest_buffers_are_remembered_for_eight_seconds(kv: EngineClient, other: EngineClient) -> None:
    def largest() -> list[int]:
        return [field(kv, f"client_recent_max_{side}_buffer") for side in ("input", "output")]

    other.session.query_pending, other.session.unsent = 70_000, 90_000
    kv.engine.clients.limits.weigh(other.session)
    kv.wait(60_000)
    assert largest() == [70_000, 90_000]
    kv.engine.clients.disconnect(other.session)
    kv.wait(7000)
    assert largest() == [70_000, 90_000]
    kv.wait(1000)
    assert largest() == [0, 0]
