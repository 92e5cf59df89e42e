"""An old and a new server, and the imports between them."""

from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

import pytest
from click.testing import Result

from tests.support.any_cluster import ask
from tests.support.processes import Node, Server
from tests.wire.admin.refused_imports import bring

Import = Callable[..., Result]
BACKLOG = 1 << 14
UNDOES = "the import would undo what somebody else has written or deleted on the target"
FAR = 4_000_000_000_000


@pytest.fixture
def old() -> Iterator[Server]:
    with Node(save="", repl_diskless_sync_delay=0, repl_backlog_size=BACKLOG) as server:
        yield server


@pytest.fixture
def new() -> Iterator[Server]:
    with Node(save="") as server:
        yield server


@pytest.fixture
def run(old: Server, new: Server, tmp_path: Path) -> Import:
    return partial(bring, old, new, tmp_path, "--yes")


def send(server: Server, script: str) -> None:
    with server.client() as client:
        for line in script.split(";"):
            client.must(*line.split())


def succeeds(result: Result) -> str:
    assert result.exit_code == 0, result.output
    return " ".join(result.output.split())


def fails(result: Result) -> str:
    assert result.exit_code == 1, result.output
    return result.output


def files_in(folder: Path) -> dict[str, bytes]:
    """The position files and records."""
    return {path.name: path.read_bytes() for path in folder.rglob("*") if path.is_file() and path.suffix != ".lock"}


def overflow(server: Server) -> None:
    for _ in range(40):
        ask(server, "SET", "page", "x" * BACKLOG)
