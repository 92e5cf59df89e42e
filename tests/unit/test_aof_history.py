"""Which AOFs of a history give way, and in which order."""

import re
import shutil
from types import SimpleNamespace

import pytest
from shardkv_node.disk.aof_history import AofHistory
from shardkv_node.disk.history_folders import NOTE
from shardkv_node.disk.kept_folders import make_folder

from shardkv.config import Config
from shardkv.persist.aof.checksums import Checksum, FileChecksums, RunningChecksum
from shardkv.persist.aof.history import Period
from tests.support.engine_client import EngineClient
from tests.support.processes import wait_for

NOON, DAY = 1_893_499_200, 86400


def history_in(folder, *minutes):
    """A node with an AOF of 100 bytes that has ended at each of these minutes."""
    for end in (NOON + 60 * minute for minute in minutes):
        period = Period(end - 60, end, ("base",), (100,))
        make_folder(folder / "appendonly.aof.history", end, [], {NOTE: period.packed()})
    engine = EngineClient().engine
    engine.config.assign(Config.dir, str(folder))
    return AofHistory(engine, None, None)


def minutes_of(history):
    return [(period.ends - NOON) // 60 for period in history.kept.values()]


def disk(monkeypatch, total, free):
    monkeypatch.setattr(shutil, "disk_usage", lambda _: SimpleNamespace(total=total, free=free))


def test_an_aof_is_deleted_a_day_after_it_was_replaced(tmp_path, monkeypatch):
    disk(monkeypatch, 10_000, 9000)
    history = history_in(tmp_path, 1, 2)
    assert not history.drop_due(NOON + DAY + 60, is_disk_full=False)
    assert minutes_of(history) == [2]
    wait_for(lambda: list(tmp_path.glob("*/*")) == list(history.kept))


def test_the_nodes_of_a_disk_share_a_fifth_of_it_and_the_oldest_aofs_go(tmp_path, monkeypatch):
    disk(monkeypatch, 1500, 900)
    histories, now = [history_in(tmp_path / "7000", 1, 4, 5), history_in(tmp_path / "7001", 2, 3)], [NOON + 600]

    def look():
        now[0] += 2
        for history in histories:
            history.drop_due(now[0], is_disk_full=False)
        return list(map(minutes_of, histories)) == [[4, 5], [3]]

    wait_for(look)
    assert look()


@pytest.mark.parametrize(
    ("free", "is_full", "left"),
    [(1000, False, [1, 2, 3]), (850, False, [3]), (1000, True, [2, 3])],
    ids=["room", "nearly full", "a write has failed"],
)
def test_the_history_gives_way_to_writes(tmp_path, monkeypatch, free, is_full, left):
    disk(monkeypatch, 10_000, free)
    history = history_in(tmp_path, 1, 2, 3)
    assert history.drop_due(NOON + 600, is_disk_full=is_full) == (len(left) < 3)
    assert minutes_of(history) == left


@pytest.mark.parametrize("is_damaged", [False, True])
def test_a_new_base_of_the_same_length_is_no_damage(is_damaged):
    running, file = RunningChecksum(Checksum(100, 1)), b""
    for number in range(4):
        running.before = Checksum(100, 1 if number < 2 else 2)
        file += running.annotated(b"write %d" % number)
    checksums = FileChecksums()
    checksums.feed(file.replace(b"write 1", b"write 9") if is_damaged else file)
    assert any(checksums.is_wrong_at(found.start()) for found in re.finditer(b"#C:", file)) == is_damaged
