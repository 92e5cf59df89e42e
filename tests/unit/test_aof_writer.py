"""Postponed AOF data is counted and written later."""

import re
import select
import threading
from pathlib import Path

import pytest
from shardkv_node.disk import aof_writer
from shardkv_node.disk.durable_files import Disk
from shardkv_node.process.clock import stopwatch

from tests.unit.logged_engine import Logged


def test_a_reply_follows_its_write_during_an_fsync_that_is_not_slow(tmp_path: Path, monkeypatch) -> None:
    logged = Logged(tmp_path, Disk(), policy="everysec")
    logged.log.writer.flushing.began(stopwatch() + 3600)  # It stays young, however long this test takes.
    monkeypatch.setattr(aof_writer, "SLOW_SYNC", 3600)
    logged.do("SET", "b", 2)
    assert written(tmp_path).endswith(b"b\r\n$1\r\n2\r\n")


def test_a_write_that_waits_for_a_slow_fsync_holds_the_node_up_only_briefly(tmp_path: Path) -> None:
    class StalledDisk(Disk):
        def write(self, descriptor: int, data: bytes) -> int:
            assert is_free.wait(60)
            return super().write(descriptor, data)

    is_free = threading.Event()
    is_free.set()
    logged = Logged(tmp_path, StalledDisk(), policy="everysec")
    flushing, before = logged.log.writer.flushing, written(tmp_path)
    is_free.clear()
    flushing.began(stopwatch() + 3600)
    logged.do("SET", "first", 1)
    flushing.began(0.0)
    logged.do("SET", "second", 2)
    assert written(tmp_path) == before
    is_free.set()
    flushing.ended(0.01, ok=True)
    logged.do("SET", "third", 3)
    assert re.findall(b"first|second|third", written(tmp_path)) == [b"first", b"second", b"third"]


def test_the_write_of_a_slow_request_does_not_wait_for_an_fsync_that_has_ended_meanwhile(tmp_path: Path) -> None:
    logged, results = Logged(tmp_path, Disk(), policy="everysec"), []
    logged.log.syncer.thread.watch = results.append
    logged.do("SET", "a", 1)
    logged.a_second_later()
    assert select.select(results, [], [], 60)[0]
    logged.log.writer.flushing.slow_from = 0.0
    logged.do("SET", "b", 2)
    assert written(tmp_path).endswith(b"b\r\n$1\r\n2\r\n")


@pytest.mark.parametrize("policy", ["always", "everysec"])
def test_no_fsync_runs_and_no_reply_waits_while_fsyncs_are_paused(tmp_path: Path, policy: str) -> None:
    logged = Logged(tmp_path, Disk(), policy)
    logged.kv("CONFIG", "SET", "no-appendfsync-on-rewrite", "yes")
    logged.log.rewrite()
    logged.do("SET", "a", 1)
    logged.a_second_later()
    assert not logged.is_confirmed()
    assert not logged.log.writer.synced.is_behind
    logged.children.finish()
    logged.a_second_later()
    assert logged.is_confirmed()


def test_a_pending_fsync_is_counted_in_info(tmp_path: Path) -> None:
    logged = Logged(tmp_path, Disk(), policy="everysec")

    def buffered() -> str:
        lines = str(logged.kv("INFO", "persistence")).splitlines()
        return next(line for line in lines if line.startswith("aof_buffer_length:"))

    logged.do("SET", "a", 1)
    assert buffered() == "aof_buffer_length:0"
    writer = logged.log.writer
    writer.flushing.began(0.0)
    logged.do("SET", "b", 2)
    assert buffered() == "aof_buffer_length:27"
    logged.do("SET", "c", 3)
    assert buffered() == "aof_buffer_length:54"
    assert b"b\r\n" not in written(tmp_path)
    writer.flushing.ended(0.01, ok=True)
    logged.do("SET", "d", 4)
    assert buffered() == "aof_buffer_length:0"
    assert written(tmp_path).endswith(
        b"b\r\n$1\r\n2\r\n*3\r\n$3\r\nSET\r\n$1\r\nc\r\n$1\r\n3\r\n*3\r\n$3\r\nSET\r\n$1\r\nd\r\n$1\r\n4\r\n"
    )


def written(folder: Path) -> bytes:
    """The commands in the log."""
    [path] = folder.rglob("*.incr.aof")
    return path.read_bytes()
