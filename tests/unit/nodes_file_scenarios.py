"""Runs the writer of nodes.conf in a scenario."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

import trio
from shardkv_node.cluster.nodes_file import NodesFile

from shardkv.cluster.topology.nodes import Node
from shardkv.cluster.topology.view import ClusterView


class Readers:
    """A minimal reactor that calls back when a descriptor is readable."""

    def __init__(self) -> None:
        self.fd = -1
        self.readable: Callable[[], object] = int

    def add_reader(self, fd: int, readable: Callable[[], None]) -> None:
        """See Reactor."""
        self.fd, self.readable = fd, readable

    def remove_reader(self, fd: int) -> None:
        """See Reactor."""
        assert fd == self.fd
        self.fd = -1

    async def run(self) -> None:
        """Serve until cancelled."""
        while True:
            await trio.lowlevel.wait_readable(self.fd)
            self.readable()


def view_of(epoch: int) -> ClusterView:
    """A distinguishable view."""
    return ClusterView.alone(Node("a" * 40, "127.0.0.1", 7000, 17000)).in_epoch(epoch)


def refuse(level: str, text: str) -> None:
    """Fail on any log line."""
    raise AssertionError(text)


def scenario(path: Path, story: Callable[[NodesFile, list[int]], Any]) -> NodesFile:
    """Run a scenario against the file. It receives what was on disk at each write notification."""
    reactor, told = Readers(), list[int]()
    file = NodesFile(path, refuse, lambda: told.append(file.written), reactor)  # type: ignore[arg-type]  # enough of one

    async def main() -> None:
        with trio.fail_after(20):
            async with trio.open_nursery() as nursery:
                file.start(nursery)
                nursery.start_soon(reactor.run)
                await story(file, told)
                nursery.cancel_scope.cancel()

    trio.run(main)
    return file


async def until(condition: Callable[[], bool]) -> None:
    """Wait for it."""
    while not condition():  # noqa: ASYNC110  # what is on disk announces itself to none but the file
        await trio.sleep(0.001)
