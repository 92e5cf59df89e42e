"""Writing nodes.conf: urgent views at once, others soon, and each atomically."""

from pathlib import Path
from threading import Event

import pytest
import trio
from shardkv_node.cluster import nodes_file
from shardkv_node.cluster.nodes_file import NodesFile
from shardkv_node.disk.durable_files import write_atomically

from shardkv.cluster.topology import nodesconf
from tests.unit.nodes_file_scenarios import Readers, refuse, scenario, until, view_of


def written(path: Path) -> int:
    """The epoch of the view on disk."""
    view = nodesconf.load(path.read_text())
    assert view is not None
    return view.current_epoch


def test_an_awaited_nodes_conf_is_written_at_once_and_later_changes_together(tmp_path: Path) -> None:
    path = tmp_path / "nodes.conf"

    async def story(file: NodesFile, told: list[int]) -> None:
        for epoch in range(1, 51):
            assert file.write(view_of(epoch), urgent=True) == epoch
        assert file.written == 0  # the call did not block
        await until(lambda: file.written == 50)
        assert told == [1, 50]
        assert written(path) == 50

    scenario(path, story)
    assert written(path) == 50
    assert list(tmp_path.iterdir()) == [path]


def test_a_change_that_is_not_urgent_is_written_soon(tmp_path: Path) -> None:
    """Alone, together with an urgent write, and after one."""
    path = tmp_path / "nodes.conf"

    async def story(file: NodesFile, told: list[int]) -> None:
        file.write(view_of(1), urgent=False)
        file.write(view_of(2), urgent=False)
        await until(lambda: file.written == 2)
        file.write(view_of(3), urgent=True)
        file.write(view_of(4), urgent=False)
        await until(lambda: file.written == 4)
        file.write(view_of(5), urgent=False)
        file.write(view_of(6), urgent=True)
        await until(lambda: file.written == 6)
        assert told == [2, 3, 4, 6]
        assert written(path) == 6

    scenario(path, story)


def test_a_nodes_conf_that_falls_due_during_a_write_is_written_next(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    path, slow = tmp_path / "nodes.conf", Event()

    def write_slowly(path: Path, data: bytes) -> None:
        assert slow.wait(20)
        write_atomically(path, data)

    monkeypatch.setattr(nodes_file, "write_atomically", write_slowly)
    monkeypatch.setattr(nodes_file, "SOON_SECONDS", 0)

    async def story(file: NodesFile, told: list[int]) -> None:
        file.write(view_of(1), urgent=True)
        file.write(view_of(2), urgent=False)
        for _ in range(20):
            await trio.lowlevel.checkpoint()
        assert told == []
        slow.set()
        await until(lambda: file.written == 2)
        assert told == [1, 2]
        assert written(path) == 2

    scenario(path, story)


def test_a_caller_that_cannot_wait_writes_synchronously(tmp_path: Path) -> None:
    """Before it runs, while the thread has an older view in hand, and after it was cancelled."""
    path = tmp_path / "nodes.conf"
    early = NodesFile(path, refuse, lambda: None, Readers())  # type: ignore[arg-type]  # enough of one
    early.write(view_of(7), urgent=False)
    assert (early.written, written(path)) == (1, 7)

    async def story(file: NodesFile, told: list[int]) -> None:
        file.write(view_of(8), urgent=True)
        file.write(view_of(9), urgent=False)
        file.settle()
        assert (file.written, written(path)) == (2, 9)
        file.write(view_of(10), urgent=True)
        await until(lambda: file.written == 3)
        assert written(path) == 10
        file.write(view_of(11), urgent=False)

    file = scenario(path, story)
    assert written(path) == 10
    file.write(view_of(12), urgent=False)
    assert written(path) == 12
