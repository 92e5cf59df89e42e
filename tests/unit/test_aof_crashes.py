"""The AOF on a faulty disk: no guaranteed write is lost, at any crash point or disk error."""

import shutil
import threading
from collections.abc import Callable
from pathlib import Path
from random import Random
from typing import Final

import pytest
import trio
import trio.testing
from shardkv_node.disk.durable_files import Disk

from shardkv.config import Config
from shardkv.errors import ReplyError
from tests.support.engine_client import EngineClient
from tests.support.faulty_disk import Crash, FaultyDisk
from tests.support.processes import wait_for
from tests.unit.logged_engine import Logged


def _recovered(folder: Path, preamble: bool) -> Logged:
    return Logged(folder, Disk(), preamble=preamble)


class Story:
    """Writes, rewrites and switches, and what of it must be there after a crash."""

    def __init__(self, folder: Path, disk: FaultyDisk, policy: str, preamble: bool) -> None:
        self.history: list[object] = [{}]  #: digests, one after each write; the first is that of no data
        self.promised = 0  #: the index of the oldest state allowed after a crash
        self._number = 0
        self._power = policy != "always" and disk.power
        self._place = (folder, disk, policy, preamble)

    def play(self) -> None:
        """Run the whole scenario."""
        logged = Logged(*self._place)
        self._write(logged, 3)
        logged.log.rewrite()
        self._write(logged, 3)
        logged.children.finish()
        self._write(logged, 2)
        logged.log.rewrite()
        logged.children.broken = True
        self._write(logged, 1)
        logged.children.finish()
        logged.children.broken = False
        self._write(logged, 1)
        logged.log.rewrite()
        logged.children.finish()
        self._write(logged, 1)
        self._switch(logged, "no")
        self._switch(logged, "yes")
        self._write(logged, 2, promised=False)
        logged.children.finish()
        self.promised = len(self.history) - 1 if not self._power else self.promised
        self._write(logged, 2)
        logged.log.close()

    def _switch(self, logged: Logged, to: str) -> None:
        logged.config.assign(Config.appendonly, to == "yes")
        logged.log.options_changed(frozenset({"appendonly"}))

    def _write(self, logged: Logged, count: int, *, promised: bool = True) -> None:
        self._ask_waitaof(logged)
        for _ in range(count):
            self._number += 1
            if self._number % 3 == 0:
                logged.kv("MULTI")
                logged.kv("SELECT", self._number % 2)
                logged.kv("INCR", "counter")
                logged.kv("RPUSH", "list", self._number)
                logged.kv("EXEC")
            else:
                logged.kv("RPUSH", "list", self._number)
            self.history.append(logged.digest())
            self._ask_waitaof(logged)
            logged.log.syncer.start()
            if promised and not self._power:
                self.promised = len(self.history) - 1
            if self._number % 4 == 1:
                logged.a_second_later()
            self._ask_waitaof(logged)

    def _ask_waitaof(self, logged: Logged) -> None:
        if logged.is_confirmed():
            self.promised = len(self.history) - 1


def _steps(folder: Path, policy: str, preamble: bool) -> int:
    disk = FaultyDisk(Random(0))
    story = Story(folder, disk, policy, preamble)
    story.play()
    assert story.promised > 10, "WAITAOF has confirmed too little"
    assert _recovered(folder, preamble).digest() == story.history[-1]
    return disk.steps


POLICIES: Final = [
    ("always", False),
    ("always", True),
    ("everysec", False),
    ("everysec", True),
    ("no", False),
    ("no", True),
]


@pytest.mark.parametrize(("policy", "power"), POLICIES)
def test_a_crash_at_some_step_loses_nothing_that_was_promised(
    tmp_path: Path, policy: str, power: bool, seed: int
) -> None:
    _crash_at_steps(tmp_path, policy, power, seed % 2 == 0, seed % 9, 9)


@pytest.mark.long
@pytest.mark.parametrize("preamble", [True, False], ids=["snapshot", "commands"])
@pytest.mark.parametrize(("policy", "power"), POLICIES)
def test_a_crash_at_any_step_loses_nothing_that_was_promised(
    tmp_path: Path, policy: str, power: bool, preamble: bool
) -> None:
    _crash_at_steps(tmp_path, policy, power, preamble, 0, 1)


def _crash_at_steps(tmp_path: Path, policy: str, power: bool, preamble: bool, first: int, stride: int) -> None:
    (tmp_path / "whole").mkdir()
    steps = _steps(tmp_path / "whole", policy, preamble)
    assert steps > 60
    for step in range(1 + first, steps + 1, stride):
        folder = tmp_path / str(step)
        folder.mkdir()
        disk = FaultyDisk(Random(step), step, power=power)
        story = Story(folder, disk, policy, preamble)
        with pytest.raises(Crash):
            story.play()
        found = _recovered(folder, preamble)
        assert found.digest() in story.history[story.promised :], f"step {step}"
        # It goes on from there, and what is left behind does no harm.
        found.do("SET", "after", "the crash")
        found.log.rewrite()
        found.children.finish()
        found.log.close()
        again = _recovered(folder, preamble)
        assert again.kv("GET", "after") == "the crash"
        again.log.close()
        assert len(list((folder / "appendonlydir").iterdir())) == 5  # with the manifest, the record and the lock


# ---- a disk that is full


@pytest.mark.parametrize("policy", ["everysec", "no"])
def test_on_a_full_disk_writes_are_refused_and_none_is_lost(tmp_path: Path, policy: str) -> None:
    disk = FaultyDisk(Random(0))
    logged = Logged(tmp_path, disk, policy)
    logged.do("SET", "a", 1)
    disk.full = True
    logged.do("SET", "b", 2)
    state = logged.kv.engine.readiness.aof
    assert state.write_fault == "No space left on device"
    assert state.buffered > 0
    with pytest.raises(ReplyError, match="MISCONF Errors writing to the AOF file: No space left"):
        logged.do("SET", "c", 3)
    assert logged.do("GET", "b") == "2"
    # A crash now loses what could not be written, and leaves no part of a command.
    assert _recovered_elsewhere(tmp_path, tmp_path / "copy").kv("KEYS", "*") == ["a"]
    with pytest.raises(OSError, match="cannot be written"):
        logged.log.rewrite()
    disk.full = False
    logged.log.writer.commit(force=True)
    assert state.write_fault == ""
    assert "AOF write error looks solved. The server can write again." in logged.told
    assert logged.do("SET", "c", 3) == "OK"
    assert sorted(_recovered_elsewhere(tmp_path, tmp_path / "copy2").kv("KEYS", "*")) == ["a", "b", "c"]


def _recovered_elsewhere(folder: Path, copy: Path) -> Logged:
    shutil.copytree(folder / "appendonlydir", copy / "appendonlydir")
    return Logged(copy, Disk())


def _assert_only_unsynced_writes_are_hidden(logged: Logged, reason: str) -> None:
    assert logged.log.writer.synced.is_behind
    for request in ("SET c 3", "GET b", "MGET a b", "DBSIZE"):
        with pytest.raises(ReplyError, match=f"MISCONF Errors writing to the AOF file: {reason}"):
            logged.do(*request.split())
    assert logged.do("GET", "a") == "1"
    assert "aof_last_write_status:err" in str(logged.do("INFO"))


def test_under_always_a_write_to_a_full_disk_is_hidden_until_there_is_room(tmp_path: Path) -> None:
    disk = FaultyDisk(Random(0))
    logged = Logged(tmp_path, disk, "always")
    logged.do("SET", "a", 1)
    disk.full = True
    logged.do("SET", "b", 2)
    _assert_only_unsynced_writes_are_hidden(logged, "No space left")
    assert _recovered_elsewhere(tmp_path, tmp_path / "early").kv("KEYS", "*") == ["a"]
    disk.full = False
    logged.log.writer.commit(force=True)
    logged.log.syncer.start()
    assert not logged.log.writer.synced.is_behind
    assert _recovered_elsewhere(tmp_path, tmp_path / "late").kv("GET", "b") == logged.do("GET", "b") == "2"


def test_under_always_a_write_whose_fsync_has_failed_is_hidden_until_a_rewrite_has_it(tmp_path: Path) -> None:
    disk = FaultyDisk(Random(0))
    logged = Logged(tmp_path, disk, "always")
    logged.do("SET", "a", 1)
    disk.unsyncable = True
    logged.do("SET", "b", 2)
    _assert_only_unsynced_writes_are_hidden(logged, "Input/output error")
    disk.unsyncable = False
    logged.a_second_later()
    assert logged.log.state.scheduled
    logged.log.rewrite()
    _assert_only_unsynced_writes_are_hidden(logged, "Input/output error")
    logged.children.finish()
    assert logged.do("GET", "b") == "2"
    assert logged.do("SET", "c", 3) == "OK"
    assert not logged.log.writer.synced.is_behind


def test_a_rewrite_that_finds_no_room_leaves_the_log_as_it_is(tmp_path: Path) -> None:
    disk = FaultyDisk(Random(0))
    logged = Logged(tmp_path, disk, "everysec")
    logged.do("SET", "a", 1)
    disk.full = True
    with pytest.raises(OSError, match="No space left"):
        logged.log.rewrite()
    assert not logged.kv.engine.readiness.aof.rewrite_ok
    disk.full = False
    logged.do("SET", "b", 2)
    assert sorted(_recovered(tmp_path, True).kv("KEYS", "*")) == ["a", "b"]


def test_a_rewrite_whose_manifest_cannot_be_written_is_thrown_away(tmp_path: Path) -> None:
    disk = FaultyDisk(Random(0))
    logged = Logged(tmp_path, disk, "everysec")
    logged.do("SET", "a", 1)
    logged.log.rewrite()
    disk.full = True
    logged.children.finish()
    disk.full = False
    assert not logged.kv.engine.readiness.aof.rewrite_ok
    logged.do("SET", "b", 2)
    names = {path.name for path in (tmp_path / "appendonlydir").iterdir()}
    assert "appendonly.aof.2.base.rdb" not in names
    assert sorted(_recovered(tmp_path, True).kv("KEYS", "*")) == ["a", "b"]


def test_a_manifest_and_its_files_stay_if_the_folder_cannot_be_synced(tmp_path: Path) -> None:
    disk = FaultyDisk(Random(0))
    logged = Logged(tmp_path, disk, "everysec")
    logged.do("SET", "a", 1)
    disk.unsyncable_folders = True
    logged.log.rewrite()
    logged.do("SET", "b", 2)
    assert sorted(_recovered_elsewhere(tmp_path, tmp_path / "early").kv("KEYS", "*")) == ["a", "b"]
    logged.children.finish()
    logged.do("SET", "c", 3)
    assert sorted(_recovered_elsewhere(tmp_path, tmp_path / "late").kv("KEYS", "*")) == ["a", "b", "c"]
    assert logged.told.count(f"Fail to fsync the AOF directory {tmp_path / 'appendonlydir'}: Input/output error") == 1


def test_a_file_that_was_left_and_cannot_be_synced_does_not_refuse_writes_for_ever(tmp_path: Path) -> None:
    disk = FaultyDisk(Random(0))
    logged = Logged(tmp_path, disk, "everysec")
    logged.do("SET", "a", 1)
    logged.log.rewrite()
    disk.unsyncable = True
    logged.a_second_later()
    with pytest.raises(ReplyError, match="MISCONF Errors writing to the AOF file: Input"):
        logged.do("SET", "b", 2)
    disk.unsyncable = False
    logged.a_second_later()
    assert logged.do("SET", "b", 2) == "OK"


def test_under_everysec_a_failed_fsync_refuses_writes_until_it_works_and_triggers_a_rewrite(
    tmp_path: Path,
) -> None:
    disk = FaultyDisk(Random(0))
    logged = Logged(tmp_path, disk, "everysec")
    logged.do("SET", "a", 1)
    disk.unsyncable = True
    logged.a_second_later()
    with pytest.raises(ReplyError, match="MISCONF Errors writing to the AOF file: Input"):
        logged.do("SET", "b", 2)
    disk.unsyncable = False
    logged.a_second_later()
    assert logged.do("SET", "b", 2) == "OK"
    assert logged.kv.engine.readiness.aof.scheduled


@pytest.mark.parametrize("occasion", ["start", "rewrite"])
def test_an_incremental_file_that_the_manifest_does_not_list_is_kept_aside(tmp_path: Path, occasion: str) -> None:
    logged = Logged(tmp_path, Disk())
    logged.do("SET", "deleted", 1)
    old = (tmp_path / "appendonlydir/appendonly.aof.1.incr.aof").read_bytes()
    logged.do("DEL", "deleted")
    if occasion == "start":
        logged.log.close()
        (tmp_path / "appendonlydir/appendonly.aof.manifest").write_text("file appendonly.aof.1.base.rdb seq 1 type b\n")
    (unlisted := tmp_path / f"appendonlydir/appendonly.aof.{1 if occasion == 'start' else 2}.incr.aof").write_bytes(old)
    if occasion == "start":
        logged = Logged(tmp_path, Disk())
    else:
        logged.log.rewrite()
    logged.do("SET", "new", 1)
    assert _recovered_elsewhere(tmp_path, tmp_path / "copy").kv("KEYS", "*") == ["new"]
    assert [path.read_bytes() for path in tmp_path.glob(f"replaced-data/*/{unlisted.name}")] == [old]


def test_a_start_deletes_only_the_temporary_base_of_its_own_aof(tmp_path: Path) -> None:
    Logged(tmp_path, FaultyDisk(Random(0))).log.rewrite()
    (own,) = tmp_path.glob("appendonlydir/temp-*")
    (neighbours := own.with_name(own.name.replace("appendonly", "appendonly.port-7001"))).touch()
    Logged(tmp_path, FaultyDisk(Random(0)))
    assert list(tmp_path.glob("appendonlydir/temp-*")) == [neighbours]


# ---- WAITAOF


@pytest.mark.parametrize("compiled", [False, True])
@pytest.mark.parametrize(
    "requests",
    [
        ["SET a 1"],
        ["SORT list STORE sorted"],
        ["MULTI", "INCR a", "EXEC"],
        ["EVAL redis.call('INCR','a') 0"],
        ["EVAL redis.set_repl(redis.REPL_AOF);redis.call('INCR','a') 0"],
        ["BLPOP jobs 0"],
    ],
    ids=lambda requests: requests[0],
)
def test_waitaof_confirms_a_write_after_the_next_fsync(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, compiled: bool, requests: list[str]
) -> None:
    monkeypatch.setattr(EngineClient, "uses_fast_path", compiled)
    logged = Logged(tmp_path, FaultyDisk(Random(0)), "everysec")
    other = logged.kv.other()
    other("RPUSH", "list", 1)
    for _ in range(2):
        logged.kv.pipeline(*map(str.split, requests))
        other("RPUSH", "jobs", 1)
        logged.kv.taken()
        logged.log.writer.commit()
        assert not logged.is_confirmed()
        logged.a_second_later()
        other("INCR", "later")
        assert logged.is_confirmed()


def test_an_fsync_does_not_confirm_a_write_that_came_while_it_ran(tmp_path: Path) -> None:
    class BusyDisk(FaultyDisk):
        meanwhile: Callable[[], object] | None = None

        def sync(self, descriptor: int) -> None:
            super().sync(descriptor)
            if self.meanwhile is not None:
                self.meanwhile()

    disk = BusyDisk(Random(0))
    logged = Logged(tmp_path, disk, "everysec")
    logged.do("SET", "a", 1)
    disk.meanwhile = lambda: (logged.kv("SET", "b", 2), logged.log.writer.commit(force=True))
    logged.a_second_later()
    assert not logged.is_confirmed()


@pytest.mark.parametrize("in_background", [False, True])
def test_after_a_failed_fsync_only_a_later_rewrite_confirms_a_write(tmp_path: Path, in_background: bool) -> None:
    disk = FaultyDisk(Random(0))
    logged = Logged(tmp_path, disk, "everysec")
    logged.log.rewrite()
    logged.do("SET", "a", 1)
    disk.unsyncable = True
    if in_background:
        logged.a_second_later()
    else:
        logged.log.syncer.sync_now()
    assert logged.log.state.sync_fault
    disk.unsyncable = False
    logged.a_second_later()
    logged.children.finish()
    assert not logged.is_confirmed()
    logged.log.rewrite()
    logged.children.finish()
    assert logged.is_confirmed()


# ---- while threads install a new base


class SlowManifestDisk(FaultyDisk):
    """A disk on which replacing a file waits until ``proceed`` is set."""

    def __init__(self) -> None:
        super().__init__(Random(0))
        self.reached, self.proceed = threading.Event(), threading.Event()
        self.proceed.set()

    def replace(self, path: Path, data: bytes) -> None:
        """See Disk."""
        if not self.proceed.is_set():
            self.reached.set()
            assert self.proceed.wait(30)
        super().replace(path, data)


@pytest.mark.parametrize("is_first_base", [False, True])
@pytest.mark.parametrize("interruption", ["none", "appendonly no", "reload", "exit"])
def test_writes_go_on_while_a_base_is_installed_and_are_confirmed_only_in_files_of_the_manifest(
    tmp_path: Path, is_first_base: bool, interruption: str
) -> None:
    disk = SlowManifestDisk()
    logged = Logged(tmp_path, disk)
    logged.do("INCR", "a")

    def switch(*, on: bool) -> None:
        logged.config.assign(Config.appendonly, on)
        logged.log.options_changed(frozenset({"appendonly"}))

    async def install() -> None:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(logged.log.run)
            await trio.testing.wait_all_tasks_blocked()
            disk.proceed.clear()
            logged.children.finish()
            assert await trio.to_thread.run_sync(disk.reached.wait, 30)
            logged.do("INCR", "a")
            assert logged.is_confirmed() != is_first_base
            assert _recovered_elsewhere(tmp_path, tmp_path / "copy").kv("GET", "a") == ("1" if is_first_base else "2")
            with pytest.raises(ReplyError, match="already in progress"):
                logged.kv("BGREWRITEAOF")
            disk.proceed.set()
            if interruption == "none":
                await trio.to_thread.run_sync(wait_for, lambda: not logged.log.state.installing)
                assert logged.is_confirmed()
            elif interruption == "appendonly no":
                switch(on=False)
            elif interruption == "reload":
                logged.log.reload()
                assert logged.kv("GET", "a") == "2"
            nursery.cancel_scope.cancel()

    if is_first_base:
        switch(on=False)
        switch(on=True)
    else:
        logged.log.rewrite()
    trio.run(install)
    assert len(list((tmp_path / "appendonlydir").iterdir())) == 4
    assert _recovered(tmp_path, True).kv("GET", "a") == "2"


def test_the_log_is_synced_while_lookups_of_names_hold_all_of_trios_threads(tmp_path: Path) -> None:
    logged = Logged(tmp_path, Disk(), "everysec")

    async def write() -> None:
        limiter = trio.to_thread.current_default_thread_limiter()
        while limiter.available_tokens:
            limiter.acquire_on_behalf_of_nowait(object())
        async with trio.open_nursery() as nursery:
            nursery.start_soon(logged.log.run)
            logged.do("INCR", "a")
            assert not logged.is_confirmed()
            await trio.to_thread.run_sync(wait_for, logged.is_confirmed, 30, limiter=trio.CapacityLimiter(1))
            nursery.cancel_scope.cancel()

    trio.run(write)
    logged.log.close()
