"""A faulty command harms no other client, and replicas stay equal."""

import sys
from collections.abc import Iterator

import pytest

from shardkv.engine.replication.aof_replay import Replay, ReplayFault
from shardkv.persist.rdb.writer import Snapshot
from tests.modules import sample
from tests.support.engine_client import EngineClient, refused


@pytest.mark.parametrize("way", ["alone", "transaction", "script"])
@pytest.mark.parametrize(
    ("line", "reply"),
    [
        ("SAMPLE.PUSH old CRASH x", b"-ERR 'sample.push' failed with KeyError: 'halfway'"),
        ("SAMPLE.PUSH new CRASH x", b"failed with KeyError"),
        ("SAMPLE.PUSH old EXIT x", b"failed with SystemExit"),
        ("SAMPLE.PUSH old REFUSE x", b"-ERR too late"),
        ("SAMPLE.PUSH old SPOIL x", b"failed with KeyError"),
        ("SAMPLE.MISTAKE k reply", b"TypeError: no reply: object"),
        ("SAMPLE.MISTAKE k value", b"a value must be bytes"),
        ("SAMPLE.MISTAKE k expiry", b"an expiry must be an int"),
        ("SAMPLE.MISTAKE k replicate", b"replicate takes the words"),
        ("SAMPLE.MISTAKE k untouched", b"+OK"),
        ("SAMPLE.MISTAKE k mixed", b"+OK"),
        ("SAMPLE.SNEAK old directly", b"needs a parameter of type Changes"),
        ("SAMPLE.SNEAK old DEL old", b"-ERR 'del' cannot be called from 'sample.sneak'"),
        ("SAMPLE.SNEAK old GET", b"-ERR wrong number of arguments for 'get'"),
    ],
)
def test_a_replica_ends_up_equal_whatever_a_command_does(kv: EngineClient, line: str, reply: bytes, way: str) -> None:
    stream, words = kv.propagated(), line.split()
    kv.pipeline(["SAMPLE.PUSH", "old", "a"], ["EXPIRE", "old", 100])
    requests = {
        "alone": [words],
        "transaction": [["MULTI"], words, ["EXEC"]],
        "script": [["EVAL", "return redis.pcall(unpack(ARGV))", "0", *words]],
    }
    assert reply in kv.pipeline(*requests[way])
    replica = EngineClient(config=kv.engine.config)
    assert b"-ERR" not in replica.pipeline(*stream)
    assert replica("DEBUG", "DIGEST") == kv("DEBUG", "DIGEST")
    assert replica("PEXPIRETIME", "old") == kv("PEXPIRETIME", "old")
    assert kv.other()("SET", "other", 1) == "OK"


def test_a_failed_write_breaks_a_watch(kv: EngineClient) -> None:
    kv("SAMPLE.PUSH", "a", "x")
    watcher = kv.other()
    watcher("WATCH", "a")
    kv.raw("SAMPLE.PUSH", "a", "CRASH", "y")
    assert watcher.pipeline(["MULTI"], ["EXEC"]) == b"+OK\r\n*-1\r\n"


def test_a_value_that_cannot_be_saved_fails_the_save(kv: EngineClient) -> None:
    kv.db.put(b"a", sample.Pile([None]))
    assert kv.raw("DUMP", "a").startswith(b"-ERR Pile.save raised TypeError")
    with pytest.raises(OSError, match=r"Pile\.save raised TypeError"):
        list(Snapshot([kv.db], kv.engine.config, kv.now))


def test_module_values_count_against_maxmemory(kv: EngineClient) -> None:
    kv("CONFIG", "SET", "maxmemory", "4mb")
    kv("SAMPLE.PUSH", "a", "x" * 5_000_000)
    with refused("OOM command not allowed when used memory > 'maxmemory'."):
        kv("SAMPLE.PUSH", "a", "y")
    kv("DEL", "a")
    assert kv("SAMPLE.PUSH", "a", "y") == 1


@pytest.mark.parametrize(
    ("mistake", "reply"),
    [
        ("callback", b"on_timeout is the reply after the deadline"),
        ("timeout", b"no reply: object"),
        ("bare", b"block takes a list of keys"),
        ("deadline", b"a deadline must be None or Unix milliseconds"),
        ("unreturned", b"must return the result of block"),
        ("attempt", b"-ERR internal error"),
    ],
)
def test_a_mistake_in_blocking_fails_only_its_request(kv: EngineClient, mistake: str, reply: bytes) -> None:
    answer = kv.raw("SAMPLE.MISTAKE", "k", mistake)
    kv.wait(10)
    assert reply in answer + kv.taken()
    assert not kv.engine.observers.waiting
    assert kv("SET", "k", 1) == "OK"


def broken(*_: object) -> None:
    raise KeyError("a mistake")


def breaks_midway(_: object) -> Iterator[None]:
    yield
    sys.exit(1)


@pytest.mark.parametrize("removal", [["DEL", "a"], ["SET", "a", 1], ["FLUSHALL"]])
@pytest.mark.parametrize(
    ("method", "code"), [("__len__", broken), ("take_apart", broken), ("take_apart", breaks_midway)]
)
def test_a_value_that_cannot_be_taken_apart_is_freed_at_once(
    kv: EngineClient, monkeypatch: pytest.MonkeyPatch, removal: list[str], method: str, code: object
) -> None:
    kv("SAMPLE.PUSH", "a", "x")
    for name, own in {"__len__": lambda _: 10**6, "take_apart": lambda _: iter(()), method: code}.items():
        monkeypatch.setattr(sample.Pile, name, own, raising=False)
    kv("CONFIG", "SET", "maxmemory", "100mb")
    stream = kv.propagated()
    assert not kv.raw(*removal).startswith(b"-")
    assert len(stream) == 1
    with pytest.raises((KeyError, SystemExit)):  # for the log of the task that frees values
        list(iter(lambda: kv.engine.keys.databases.free(lambda: False), False))
    assert not kv.engine.keys.databases.free(lambda: False)
    assert kv.db.freeing.pending == 0


def test_what_a_core_command_changed_before_a_fault_is_propagated(
    kv: EngineClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    stream = kv.propagated()
    kv("SAMPLE.PUSH", "a", "x")
    monkeypatch.setattr(sample.Pile, "renamed", broken)
    with pytest.raises(KeyError):
        kv("RENAME", "a", "b")
    kv.engine.recover(kv.session)
    replica = EngineClient(config=kv.engine.config)
    assert b"-ERR" not in replica.pipeline(*stream)
    assert replica("DEBUG", "DIGEST") == kv("DEBUG", "DIGEST")
    assert replica("KEYS", "*") == ["b"]


def test_a_crash_stops_a_replay_whatever_its_text(kv: EngineClient, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sample, "KeyError", OverflowError, raising=False)
    with pytest.raises(ReplayFault, match="cannot store the key b'pile'"):
        Replay(kv.engine).feed([[b"SAMPLE.PUSH", b"pile", b"CRASH", b"x"]])
