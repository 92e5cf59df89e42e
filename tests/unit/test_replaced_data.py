"""The files that a node keeps aside before a full sync."""

import shutil
from types import SimpleNamespace

import pytest
from shardkv_node.disk.replaced_data import ReplacedData

from shardkv.config import Config

NOON, DAY = 1_893_499_200.0, 86400


@pytest.fixture
def config(tmp_path):
    config = Config()
    config.assign(Config.dir, str(tmp_path))
    return config


@pytest.fixture
def lines():
    return []


@pytest.fixture
def kept(config, tmp_path, lines):
    """Two syncs, a minute apart."""
    kept, file = ReplacedData(config, lambda _, text: lines.append(text)), tmp_path / "dump.rdb"
    for seconds, text in ((0, "first"), (60, "second")):
        file.write_text(text)
        kept.keep([file], NOON + seconds)
        assert file.stat().st_nlink == 2
        file.unlink()
    return kept


def contents(folder):
    return [file.read_text() for file in sorted(folder.glob("replaced-data/*/dump.rdb"))]


def test_the_log_says_what_is_not_kept(kept, tmp_path, lines):
    (file := tmp_path / "dump.rdb").touch()
    kept.keep([file], NOON + 120, unsaved_changes=200)
    kept.keep([], NOON + 180)
    assert "They are kept in" in lines[0]
    assert "The last snapshot, which lacks 200 later changes, is kept in" in lines[2]
    assert "no AOF or snapshot, so they cannot be kept" in lines[3]


@pytest.mark.usefixtures("kept")
def test_each_folder_stays_for_a_day_even_through_a_restart(config, tmp_path):
    (tmp_path / "replaced-data/mine").mkdir()
    restarted = ReplacedData(config, lambda *_: None)
    for seconds, left in ((DAY - 1, ["first", "second"]), (DAY, ["second"]), (DAY + 60, [])):
        restarted.drop_due(NOON + seconds, is_disk_full=False)
        assert contents(tmp_path) == left
    assert [each.name for each in (tmp_path / "replaced-data").iterdir()] == ["mine"]


def test_the_newest_folder_goes_first_when_a_write_has_failed(kept, tmp_path, lines):
    for seconds, left in ((61, ["first"]), (61.5, ["first"]), (62, [])):
        kept.drop_due(NOON + seconds, is_disk_full=True)
        assert contents(tmp_path) == left
    assert "the disk is short of space" in lines[-1]


@pytest.mark.parametrize(
    ("free", "left"),
    [((500, 101), ["first", "second"]), ((50, 50, 60), ["first", "second"]), ((500, 99), ["first"])],
    ids=["room for the writes", "no writes", "filling up"],
)
def test_a_folder_goes_only_when_writes_are_about_to_fill_the_disk(kept, tmp_path, monkeypatch, free, left):
    for each in free:
        monkeypatch.setattr(shutil, "disk_usage", lambda _, each=each: SimpleNamespace(total=1000, free=each))
        kept.drop_due(NOON + 61, is_disk_full=False)
    assert contents(tmp_path) == left


def test_a_folder_that_the_operator_has_removed_is_no_longer_listed(kept, tmp_path):
    shutil.rmtree(tmp_path / "replaced-data")
    kept.drop_due(NOON + 61, is_disk_full=False)
    assert not kept.folders


def test_a_file_that_cannot_be_linked_leaves_only_a_warning(kept, tmp_path, lines):
    kept.keep([tmp_path / "missing"], NOON + 120)
    assert "cannot be kept" in lines[-1]
    assert sorted((tmp_path / "replaced-data").iterdir()) == list(kept.folders)
