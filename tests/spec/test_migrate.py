"""MIGRATE, as a client sees it; the test plays the target."""

import pytest

from shardkv.commands.keys.migrate import MigrateBatch, Outcome
from tests.support.engine_client import EngineClient, refused

TARGET = ("127.0.0.1", 7001)


def batch(kv: EngineClient) -> MigrateBatch:
    """What the world was asked to send last."""
    verb, sent = kv.world.asked[-1]
    assert verb == "migrate"
    assert isinstance(sent, MigrateBatch)
    return sent


def land(kv: EngineClient, outcome: Outcome) -> None:
    """Deliver the target's replies."""
    kv.world.done(outcome)
    kv.settle()


def test_migrate_deletes_keys_once_the_target_has_them(kv: EngineClient) -> None:
    kv("SET", "a", 1)
    kv("SET", "b", 2, "PX", 1000)
    assert kv.raw("MIGRATE", *TARGET, "", 3, 500, "REPLACE", "AUTH2", "ada", "pw", "KEYS", "a", "b", "nothing") == b""
    sent = batch(kv)
    assert (sent.host, sent.port, sent.database, sent.timeout) == (b"127.0.0.1", 7001, 3, 0.5)
    assert sent.login == (b"AUTH", b"ada", b"pw")
    assert [request[:3] for request in sent.requests] == [(b"RESTORE", b"a", b"0"), (b"RESTORE", b"b", b"1000")]
    assert all(request[4:] == (b"REPLACE",) for request in sent.requests)
    assert kv.other()("EXISTS", "a", "b") == 2
    land(kv, Outcome(errors=(None, None)))
    assert kv.taken() == b"+OK\r\n"
    assert kv("EXISTS", "a", "b") == 0


def test_a_script_may_not_write_an_undeclared_key_that_is_being_migrated(kv: EngineClient, other: EngineClient) -> None:
    kv("MSET", "a", 1, "b", 1)
    assert kv.raw("MIGRATE", *TARGET, "a", 0, 500) == b""
    assert other("EVAL", "return redis.call('GET', 'a')", 0) == "1"
    assert other("EVAL", "return redis.call('INCR', 'b')", 0) == 2
    refusal = other("EVAL", "return redis.pcall('INCR', 'a').err", 0)
    assert refusal == "TRYAGAIN Script attempted to write a key that is being migrated"
    land(kv, Outcome(errors=(None,)))
    assert other("EVAL", "return redis.call('INCR', 'a')", 0) == 1


def test_migrate_copy_keeps_the_keys(kv: EngineClient) -> None:
    kv("SET", "a", 1)
    assert kv.raw("MIGRATE", *TARGET, "a", 0, 500, "COPY") == b""
    land(kv, Outcome(errors=(None,)))
    assert kv.taken() == b"+OK\r\n"
    assert kv("GET", "a") == "1"


def test_migrate_of_missing_keys_returns_nokey(kv: EngineClient) -> None:
    assert kv("MIGRATE", *TARGET, "nothing", 0, 500) == "NOKEY"
    assert kv("MIGRATE", *TARGET, "", 0, 500, "KEYS") == "NOKEY"


def test_migrate_keeps_only_the_keys_that_the_target_refuses(kv: EngineClient) -> None:
    kv("MSET", "a", 1, "b", 2)
    assert kv.raw("MIGRATE", *TARGET, "", 0, 500, "KEYS", "a", "b") == b""
    land(kv, Outcome(errors=("BUSYKEY Target key name already exists.", None)))
    assert kv.taken() == b"-ERR Target instance replied with error: BUSYKEY Target key name already exists.\r\n"
    assert kv("MGET", "a", "b") == ["1", None]


def test_migrate_keeps_the_keys_if_the_target_stops_answering(kv: EngineClient) -> None:
    kv("SET", "a", 1)
    assert kv.raw("MIGRATE", *TARGET, "a", 0, 500) == b""
    land(kv, Outcome(fault="reading from target instance"))
    assert kv.taken() == b"-IOERR error or timeout reading from target instance\r\n"
    assert kv("GET", "a") == "1"


def test_a_write_to_a_migrating_key_waits_and_a_read_does_not(kv: EngineClient, other: EngineClient) -> None:
    kv("MSET", "a", 1, "b", 1)
    assert kv.raw("MIGRATE", *TARGET, "a", 0, 500) == b""
    assert other("GET", "a") == "1"
    assert other("INCR", "b") == 2
    assert other.raw("INCR", "a") == b""
    assert kv.world.asked[-1][0] == "migrate"
    land(kv, Outcome(errors=(None,)))
    assert kv.taken() == b"+OK\r\n"
    assert other.taken() == b":1\r\n"  # it found no key any more
    assert other("INCR", "a") == 2


def test_exec_waits_if_it_would_write_a_migrating_key(kv: EngineClient, other: EngineClient) -> None:
    kv("SET", "a", 1)
    assert kv.raw("MIGRATE", *TARGET, "a", 0, 500) == b""
    other("MULTI")
    other("INCR", "a")
    assert other.raw("EXEC") == b""
    land(kv, Outcome(fault="reading from target instance"))
    assert other.taken() == b"*1\r\n:2\r\n"


def test_requests_behind_a_write_that_waits_for_migrate_keep_their_order(kv: EngineClient, other: EngineClient) -> None:
    kv("SET", "a", 1)
    assert kv.raw("MIGRATE", *TARGET, "a", 0, 500) == b""
    assert other.pipeline(("INCRBY", "a", 5), ("GET", "a"), ("INCRBY", "a", 5)) == b""
    land(kv, Outcome(fault="reading from target instance"))
    assert other.taken() == b":6\r\n$1\r\n6\r\n:11\r\n"


@pytest.mark.parametrize(
    ("words", "text"),
    [
        (["a", 0, 1000, "FOO"], "ERR syntax error"),
        (["a", 0, 1000, "AUTH"], "ERR syntax error"),
        (["a", "x", 1000], "ERR value is not an integer or out of range"),
        (["a", 0, "x"], "ERR value is not an integer or out of range"),
        (
            ["a", 0, 1000, "KEYS", "b"],
            "ERR When using MIGRATE KEYS option, the key argument must be set to the empty string",
        ),
    ],
)
def test_migrate_refuses_invalid_arguments(kv: EngineClient, words: list[str | int], text: str) -> None:
    kv("SET", "a", 1)
    with refused(text):
        kv("MIGRATE", *TARGET, *words)


def test_migrate_sends_only_keys_that_acl_allows(kv: EngineClient) -> None:
    kv("SET", "a:1", 1)
    kv("SET", "b", 2)
    kv("ACL", "SETUSER", "ada", "on", "nopass", "+@all", "~a:*")
    kv("AUTH", "ada", "x")
    asked = len(kv.world.asked)
    for words in (("b", 0, 500), ("", 0, 500, "KEYS", "a:1", "b")):
        assert kv.raw("MIGRATE", *TARGET, *words).startswith(b"-NOPERM No permissions to access a key")
    assert len(kv.world.asked) == asked
    kv.send("MIGRATE", *TARGET, "a:1", 0, 500)
    assert len(kv.world.asked) == asked + 1


def test_migrate_runs_synchronously_in_a_transaction(kv: EngineClient) -> None:
    kv("MSET", "a", 1, "b", 2)
    kv("MULTI")
    kv("INCR", "a")
    kv("MIGRATE", *TARGET, "", 0, 500, "KEYS", "a", "b")
    kv("EXISTS", "a", "b")
    assert kv("EXEC") == [2, "OK", 0]
    verb, sent = kv.world.asked[-1]
    assert verb == "migrate_now"
    assert isinstance(sent, MigrateBatch)
    assert sent.keys == (b"a", b"b")


def test_migrate_runs_synchronously_in_a_script(kv: EngineClient) -> None:
    kv("SET", "a", 1)
    script = "return {redis.call('MIGRATE', '127.0.0.1', 7001, KEYS[1], 0, 500), redis.call('EXISTS', KEYS[1])}"
    assert kv("EVAL", script, 1, "a") == ["OK", 0]


def test_migrate_follows_its_keys_through_swapdb(kv: EngineClient, other: EngineClient) -> None:
    kv("SET", "a", 1)
    assert kv.raw("MIGRATE", *TARGET, "a", 0, 500) == b""
    other("SWAPDB", 0, 1)
    other("SELECT", 1)
    assert other.raw("INCR", "a") == b""
    land(kv, Outcome(errors=(None,)))
    assert (kv.taken(), other.taken()) == (b"+OK\r\n", b":1\r\n")


def test_the_end_of_migrate_does_not_reopen_a_paused_slot(kv: EngineClient, other: EngineClient) -> None:
    kv("SET", "a", 1)
    assert kv.raw("MIGRATE", *TARGET, "a", 0, 500, "COPY") == b""
    kv.engine.sharding.migrating_keys.shut([15495])
    land(kv, Outcome(errors=(None,)))
    assert not kv.engine.sharding.served[15495]
    assert other.raw("INCR", "a") == b""


@pytest.mark.parametrize("size", [0, 63, 64, 255, 256])
def test_migrate_sends_strings_of_any_size_unchanged(kv: EngineClient, other: EngineClient, size: int) -> None:
    kv("SET", "a", "x" * size)
    assert kv.raw("MIGRATE", *TARGET, "a", 0, 500) == b""
    other("RESTORE", "b", *batch(kv).requests[0][2:])
    assert other("GET", "b") == "x" * size


@pytest.mark.parametrize(
    "write",
    [
        ("TS.ADD", "source", 11, 1),
        ("RENAME", "source", "renamed"),
        ("EVAL", "return redis.call('TS.ADD', 'source', 11, 1)", 0),
    ],
)
def test_a_write_waits_if_its_compaction_rule_reaches_a_migrating_key(kv, other, write):
    kv.pipeline(("TS.ADD", "source", 1, 1), ("TS.CREATE", "sums"))
    kv.pipeline(("TS.CREATERULE", "source", "sums", "AGGREGATION", "sum", 10), ("TS.ADD", "source", 2, 1))
    assert kv.raw("MIGRATE", *TARGET, "sums", 0, 500) == b""
    assert other.raw(*write) == b""
    assert kv.other()("SET", "unrelated", 1) == "OK"
    land(kv, Outcome(errors=(None,)))
    assert other.taken() in (b":11\r\n", b"+OK\r\n")


def test_blmove_waits_while_its_destination_is_migrating(kv, other):
    kv("RPUSH", "done", "old")
    assert other.raw("BLMOVE", "todo", "done", "LEFT", "RIGHT", 0) == b""
    assert kv.raw("MIGRATE", *TARGET, "done", 0, 500) == b""
    kv.other()("RPUSH", "todo", "new")
    kv.wait(100)
    assert other.taken() == b""
    land(kv, Outcome(errors=(None,)))
    kv.wait(100)
    assert other.taken() == b"$3\r\nnew\r\n"
    kv.taken()
    assert kv("LRANGE", "done", 0, -1) == ["new"]


@pytest.mark.parametrize(
    "requests", [[("COPY", "b", "a", "DB", 0, "REPLACE")], [("MULTI",), ("SELECT", 0), ("SET", "a", 2), ("EXEC",)]]
)
def test_a_write_from_another_database_waits_for_a_migrating_key(kv, other, requests):
    kv("SET", "a", 1)
    other.pipeline(("SELECT", 1), ("SET", "b", 2))
    assert kv.raw("MIGRATE", *TARGET, "a", 0, 500) == b""
    other.pipeline(*requests)
    land(kv, Outcome(errors=(None,)))
    assert kv.other()("GET", "a") == "2"
