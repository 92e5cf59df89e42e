"""The AOF's journal completes the file after a power cut, and only that file."""

import os
import shutil
from concurrent.futures import wait
from pathlib import Path

import pytest
from click.testing import CliRunner
from hypothesis import given
from hypothesis import strategies as st
from shardkv_cli.files.check_aof import check_aof
from shardkv_node import platforms
from shardkv_node.disk import aof_journal
from shardkv_node.disk.durable_files import Disk
from shardkv_node.disk.found_journal import FoundJournal, settle_journal

from shardkv.persist.aof import journal
from tests.unit.logged_engine import Logged

JOURNAL, INCREMENT = "appendonlydir/appendonly.aof.journal", "appendonlydir/appendonly.aof.1.incr.aof"
MANIFEST = "appendonlydir/appendonly.aof.manifest"


def run_of(seed, pieces):
    """The records of these pieces, each in whole blocks."""
    records, position = [], 7
    for piece in pieces:
        record = journal.record(seed, b"file", 7, position, piece)
        records.append(record.ljust(journal.whole_blocks(len(record)), b"\0"))
        position += len(piece)
    return records


pieces = st.lists(st.builds(bytes.__mul__, st.binary(min_size=1), st.sampled_from([1, 3000])), min_size=1, max_size=4)


@given(pieces, pieces, st.data())
def test_a_reader_takes_the_records_before_a_torn_one_and_none_of_an_earlier_run(earlier, later, data):
    records = run_of(2, later)
    whole = data.draw(st.integers(1, len(records)))
    written = b"".join(records[:whole])
    if whole < len(records):
        torn = bytearray(records[whole])
        torn[data.draw(st.integers(0, len(later[whole])))] ^= 1
        written += data.draw(st.sampled_from([b"", torn + b"".join(records[whole + 1 :])]))
    left = b"".join(run_of(1, later + earlier))[len(written) :]
    assert journal.read(written + left) == journal.Tail(b"file", 7, 7, b"".join(later[:whole]))


class CountingDisk(Disk):
    fsyncs, is_journal_broken = 0, False

    def sync(self, descriptor):
        self.fsyncs += 1

    def write_at(self, descriptor, buffer, size, offset):
        if self.is_journal_broken:
            raise OSError(5, "broken")
        super().write_at(descriptor, buffer, size, offset)


@pytest.fixture
def disk():
    return CountingDisk()


@pytest.fixture
def logged(tmp_path, disk, monkeypatch):
    """A node whose counter is at 100, and whose last writes have gone to a journal of 1 MB."""
    monkeypatch.setattr(platforms, "overwrites_in_place", lambda _: True)
    monkeypatch.setattr(platforms, "WRITE_THROUGH", 0)
    monkeypatch.setattr(aof_journal, "SIZE_MOST", 1 << 20)
    logged = Logged(tmp_path, disk)
    for _ in range(100):
        logged.do("INCR", "count")
        wait(filter(None, [logged.log.syncer.journal._creation]))
    yield logged
    logged.log.close()


def after_power_cut(logged, *, zeros=False):
    """A copy of the folder that has only the synced part of the AOF."""
    folder = Path(logged.config.dir)
    shutil.copytree(folder / "appendonlydir", folder / "copy/appendonlydir")
    os.truncate(folder / "copy" / INCREMENT, logged.log.writer.flushing.synced + 5)
    if zeros:
        os.truncate(folder / "copy" / INCREMENT, logged.log.writer.flushing.size - 5)
    return folder / "copy"


def count_at_start(folder):
    told = []
    settle_journal(folder / JOURNAL, lambda _, text: told.append(text))
    assert not (folder / JOURNAL).exists()
    return int(Logged(folder, Disk()).kv("GET", "count")), "".join(told)


@pytest.mark.parametrize("zeros", [False, True])
def test_a_start_completes_the_aof(logged, disk, zeros):
    assert disk.fsyncs < 40
    count, told = count_at_start(after_power_cut(logged, zeros=zeros))
    assert count == 100
    assert told.startswith("Completed")


@pytest.mark.parametrize("change", ["written by another server", "cut", "replaced"])
def test_a_journal_is_kept_aside_if_its_file_has_changed(logged, change):
    folder, synced = after_power_cut(logged), logged.log.writer.flushing.synced
    kept = (folder / INCREMENT).read_bytes()[:synced]
    (folder / INCREMENT).write_bytes(
        {
            "written by another server": kept + b"*2\r\n$4\r\nDECR\r\n$5\r\ncount\r\n",
            "cut": kept[: kept.rindex(b"*")],
            "replaced": kept.replace(b"INCR", b"DECR"),
        }[change]
    )
    before = (folder / INCREMENT).read_bytes()
    assert "The AOF was changed" in count_at_start(folder)[1]
    assert (folder / INCREMENT).read_bytes() == before
    (unused,) = folder.glob(f"{JOURNAL}.unused-*")
    assert unused.read_bytes().endswith(b"$4\r\nINCR\r\n$5\r\ncount\r\n")


def test_the_aof_is_synced_for_a_large_write_and_when_the_journal_is_full(logged, disk):
    before = disk.fsyncs
    logged.do("SET", "large", "x" * aof_journal.RECORD_MOST)
    assert disk.fsyncs == before + 1
    for _ in range(300):
        logged.do("INCR", "count")
    assert disk.fsyncs == before + 2
    assert (Path(logged.config.dir) / JOURNAL).stat().st_size == 1 << 20
    assert count_at_start(after_power_cut(logged))[0] == 400


@pytest.mark.parametrize("end", ["idle", "rewrite"])
def test_the_journal_is_emptied_once_the_aof_has_its_writes(logged, tmp_path, end):
    assert FoundJournal.read(tmp_path / JOURNAL) is not None
    logged.a_second_later() if end == "idle" else logged.log.rewrite()
    assert FoundJournal.read(tmp_path / JOURNAL) is None


def test_a_clean_stop_deletes_the_journal(logged, tmp_path):
    logged.log.close()
    assert not (tmp_path / JOURNAL).exists()


def test_a_failed_write_of_the_journal_is_made_up_for_by_an_fsync(logged, disk, tmp_path):
    disk.is_journal_broken = True
    assert logged.do("INCR", "count") == 101
    assert not logged.log.writer.synced.is_behind
    assert logged.log.writer.flushing.synced == logged.log.writer.flushing.size
    assert not (tmp_path / JOURNAL).exists()


def test_the_journal_outlives_a_failed_fsync_and_a_later_one_that_seems_to_work(logged, disk, tmp_path):
    folder = after_power_cut(logged)
    disk.sync = lambda _: os.close(-1)
    logged.a_second_later()
    del disk.sync
    logged.a_second_later()
    logged.log.close()
    shutil.copy(tmp_path / JOURNAL, folder / JOURNAL)
    assert count_at_start(folder)[0] == 100


def test_a_disk_without_room_gets_no_journal(tmp_path, disk, monkeypatch):
    monkeypatch.setattr(aof_journal, "SHARE_OF_FREE_SPACE", 1e-12)
    logged = Logged(tmp_path, disk)
    for _ in range(100):
        logged.do("INCR", "count")
    assert disk.fsyncs > 100
    assert not (tmp_path / JOURNAL).exists()


@pytest.mark.parametrize("file", [MANIFEST, INCREMENT])
def test_check_aof_reads_the_journal_and_applies_it_with_fix(logged, file):
    folder = after_power_cut(logged)
    size = (folder / INCREMENT).stat().st_size
    checked = CliRunner().invoke(check_aof, [str(folder / file)])
    assert checked.exit_code == 0
    assert "101 commands, of which the last are only in appendonly.aof.journal: sound" in checked.output
    assert (folder / INCREMENT).stat().st_size == size
    assert CliRunner().invoke(check_aof, ["--fix", str(folder / file)]).exit_code == 0
    assert not (folder / JOURNAL).exists()
    assert count_at_start(folder) == (100, "")
