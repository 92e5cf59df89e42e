"""The journal beside nodes.conf: whatever was acknowledged is found after a crash."""

import errno
from functools import partial
from pathlib import Path

import pytest
import trio
from shardkv_node.cluster import nodes_file, nodes_journal
from shardkv_node.cluster.nodes_file import NodesFile
from shardkv_node.cluster.nodes_journal import NodesJournal

from shardkv.cluster.topology import nodesconf
from tests.unit.nodes_file_scenarios import scenario, until, view_of


def test_a_torn_write_leaves_the_version_before_it(tmp_path: Path) -> None:
    conf, path = tmp_path / "nodes.conf", tmp_path / "nodes.conf.journal"
    journal, before, previous = NodesJournal(conf), b"", b"base"
    for text in (b"first", b"second, longer", b"3rd"):
        assert journal.add(b"base", text)
        after = path.read_bytes()
        for cut in (*range(40), *range(4096, 4136)):
            path.write_bytes(after[:cut] + before[cut:])
            assert NodesJournal(conf).recover(b"base") in (previous, text)
        path.write_bytes(after)
        assert NodesJournal(conf).recover(b"base") == text
        before, previous = after, text


def test_a_journal_does_not_apply_to_an_edited_or_deleted_file(tmp_path: Path) -> None:
    assert NodesJournal(tmp_path / "nodes.conf").add(b"base", b"later")
    for conf in (b"edited", b""):
        assert NodesJournal(tmp_path / "nodes.conf").recover(conf) == conf


def test_a_full_or_failed_journal_takes_no_more_records(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(descriptor: int, data: bytes) -> None:
        raise OSError(errno.EIO, "refused")

    journal = NodesJournal(tmp_path / "nodes.conf")
    assert journal.add(b"base", b"one")
    assert not journal.add(b"base", bytes(5000))
    journal.remove()
    assert journal.add(b"base", b"two")
    monkeypatch.setattr(nodes_journal, "write_all", refuse)
    with pytest.raises(OSError, match="refused"):
        journal.add(b"base", b"three")
    assert not journal.add(b"base", b"four")
    assert journal.recover(b"base") == b"two"


@pytest.mark.parametrize("end", ["vote", "pause", "shutdown"])
def test_a_burst_of_slot_changes_is_journaled(end: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    path = tmp_path / "nodes.conf"
    monkeypatch.setattr(nodes_file, "BURST_PAUSE_SECONDS", 60)
    monkeypatch.setattr(nodes_file, "JOURNAL_SECONDS", 60)

    async def story(file: NodesFile, told: list[int]) -> None:
        view = view_of(1)
        for slot in range(12):
            view = view.assign(view.myself, 1 << slot)
            number = file.write(view, urgent=True)
            await until(partial(told.__contains__, number))
            assert file.read() == nodesconf.dump(view).encode()
        assert await trio.Path(path).read_bytes() != file.read()
        if end == "shutdown":
            return
        if end == "pause":
            monkeypatch.setattr(nodes_file, "BURST_PAUSE_SECONDS", 0)
        view = view.but(last_vote_epoch=int(end == "vote")).assign(view.myself, 1 << 12)
        file.write(view, urgent=True)
        await until(lambda: list(tmp_path.iterdir()) == [path] and path.read_text() == nodesconf.dump(view))

    assert scenario(path, story).read() == path.read_bytes()
