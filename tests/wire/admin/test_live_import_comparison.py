"""What a live import compares before it reports success, and which of the target's keys it deletes."""

from collections.abc import Callable
from pathlib import Path

import pytest
import trio
from shardkv_cli.live import target
from shardkv_cli.live.pausing import Pause

from tests.support.any_cluster import ask
from tests.support.oracle import Redis88
from tests.support.plain_reads import assert_equal, data_of
from tests.support.processes import Server
from tests.wire.admin.imports import FAR, UNDOES, Import, fails, overflow, send, succeeds
from tests.wire.admin.imports import new as new
from tests.wire.admin.imports import old as old
from tests.wire.admin.imports import run as run
from tests.wire.admin.refused_imports import bring

pytestmark = [pytest.mark.wire, pytest.mark.extended]


def before_the_pause(monkeypatch: pytest.MonkeyPatch, action: Callable[[], object]) -> None:
    begin = Pause.begin

    async def later(pause: Pause, seconds: float) -> None:
        action()
        await begin(pause, seconds)

    monkeypatch.setattr(Pause, "begin", later)


@pytest.mark.parametrize("shared", [False, True])
def test_a_second_copy_deletes_what_the_source_has_deleted(old: Server, new: Server, run: Import, shared: bool) -> None:
    send(old, "MSET both 1 ended 1 stays 1; SELECT 2; RPUSH jobs 1")
    if shared:
        send(new, "MSET both 0 own 0")
    succeeds(run("--wait", "--replace"))
    if shared:
        send(new, "SET later 0")
    send(old, "DEL both ended; SELECT 2; LPOP jobs")
    overflow(old)
    assert ("keeps 2 key(s)" in succeeds(run("--hold", "60"))) == shared
    assert {key for _, key in data_of([new])} == {b"stays", b"page", *[b"own", b"later"] * shared}


def test_deletions_at_the_source_spare_the_targets_own_keys(old: Server, new: Server, run: Import) -> None:
    send(old, "MSET a 1 b 1")
    send(new, "SET own 0")
    succeeds(run("--wait", "--replace"))
    send(old, "DEL a own; FLUSHALL")
    succeeds(run("--wait"))
    assert ask(new, "KEYS", "*") == [b"own"]


@pytest.mark.parametrize("options", [(), ("--replace",)])
def test_a_key_that_the_import_has_not_written_is_never_deleted(
    old: Server, new: Server, run: Import, options: tuple[str, ...]
) -> None:
    send(old, "MSET stays 1 lock 1")
    succeeds(run("--wait"))
    send(old, "DEL lock")
    succeeds(run("--wait"))
    send(new, "MSET order 1 lock 1")
    overflow(old)
    assert "keeps 2 key(s)" in succeeds(run("--wait", *options))
    assert ask(new, "MGET", "order", "lock") == [b"1", b"1"]


def test_expiry_times_groups_and_functions_are_compared(old: Server, new: Server, run: Import) -> None:
    send(old, f"SET s 1 PXAT {FAR}; HSET h f 1; HPEXPIREAT h {FAR} FIELDS 1 f; XADD x 1 a 1; XGROUP CREATE x g 0")
    ask(old, "FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('f', function() return 1 end)")
    succeeds(run("--wait"))
    for change in (
        f"PEXPIREAT s {FAR + 1}",
        f"HPEXPIREAT h {FAR + 1} FIELDS 1 f",
        "XGROUP SETID x g $",
        "FUNCTION FLUSH",
    ):
        send(new, change)
        assert UNDOES in fails(run("--wait"))
        succeeds(run("--wait", "--replace"))
    assert_equal(data_of([old]), data_of([new]))
    assert ask(new, "FCALL", "f", 0) == 1


def test_the_pause_compares_the_last_writes_and_no_other_keys(
    old: Server, new: Server, run: Import, monkeypatch: pytest.MonkeyPatch
) -> None:
    def diverge() -> None:
        send(new, "SET counter 70; SELECT 1; MSET moved wrong copied wrong")
        send(old, "CONFIG RESETSTAT; INCR counter; MOVE moved 1; COPY counter copied DB 1")

    ask(old, "MSET", "counter", 1, "moved", 1, *range(2000))
    before_the_pause(monkeypatch, diverge)
    succeeds(run("--hold", "60", "--replace"))
    assert int(ask(old, "INFO", "commandstats").partition(b"cmdstat_dump:calls=")[2].partition(b",")[0]) < 20
    assert_equal(data_of([old]), data_of([new]))


def test_a_vector_that_redis_does_not_replicate_arrives(
    new: Server, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with Redis88(save="", repl_diskless_sync_delay=0) as old:
        send(old, "VADD v VALUES 2 1 1 element")
        before_the_pause(monkeypatch, lambda: send(old, "VADD v VALUES 2 9 1 element"))
        succeeds(bring(old, new, tmp_path, "--yes", "--hold", "60"))
        assert_equal(data_of([old]), data_of([new]))


def test_a_difference_that_a_shard_finds_during_the_pause_ends_it(
    old: Server, new: Server, run: Import, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def restart_and_wait(pause: Pause) -> None:
        new.restart()
        send(new, "SET a other")
        send(old, "CLIENT UNPAUSE; SET b 1; CLIENT PAUSE 600000 WRITE")  # The write makes the shard look at the target.
        await trio.sleep_forever()

    send(old, "SET a 1")
    monkeypatch.setattr(Pause, "extend", restart_and_wait)
    said = " ".join(fails(run("--hold", "600")).split())
    assert UNDOES in said
    assert "writes on the source have resumed, and no cutover took place" in said
    send(old, "SET c 1")


def test_a_restart_of_the_target_ends_the_pause(
    old: Server, new: Server, run: Import, monkeypatch: pytest.MonkeyPatch
) -> None:
    send(old, "SET a 1")
    before_the_pause(monkeypatch, new.restart)
    assert "no cutover took place" in fails(run("--hold", "600"))
    send(old, "SET b 1")
    monkeypatch.undo()
    succeeds(run("--hold", "60"))
    assert_equal(data_of([old]), data_of([new]))


def test_a_target_that_evicts_fails_the_import(old: Server, new: Server, run: Import) -> None:
    ask(old, "MSET", *(word for number in range(100) for word in (number, "x" * 100_000)))
    send(new, "CONFIG SET maxmemory 6mb maxmemory-policy allkeys-random")
    assert "raise its maxmemory" in fails(run("--wait"))
    send(new, "CONFIG SET maxmemory 0")
    succeeds(run("--wait"))
    assert ask(new, "DBSIZE") == 100


def test_a_target_without_replicas_is_not_awaited_for_ever(
    old: Server, new: Server, run: Import, monkeypatch: pytest.MonkeyPatch
) -> None:
    succeeds(run("--wait"))
    send(old, "SET a 1")
    send(new, "CONFIG SET min-replicas-to-write 1")
    monkeypatch.setattr(target, "PATIENCE", 0.5)
    assert "NOREPLICAS" in fails(run("--wait"))


def test_the_next_run_gets_past_what_cannot_be_followed(old: Server, new: Server, run: Import) -> None:
    send(old, "TS.CREATE raw; TS.CREATE sums; TS.CREATERULE raw sums AGGREGATION sum 10; SELECT 1; SET a 1")
    succeeds(run("--wait"))
    for script, cause in (("SWAPDB 1 2", "SWAPDB"), ("TS.ADD raw 1 5", "compaction rule")):
        send(old, script)
        assert cause in fails(run("--wait"))
        succeeds(run("--wait"))
    send(new, "TS.ADD raw 20 1")
    assert len(ask(new, "TS.RANGE", "sums", "-", "+")) == 1
    assert b"db1" not in ask(new, "INFO", "keyspace")
