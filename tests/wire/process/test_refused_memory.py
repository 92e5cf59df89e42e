"""A node to which the system refuses memory logs that and exits, and keeps no half of a write."""

import os
import resource
import sys
from contextlib import suppress
from itertools import count
from pathlib import Path

import pytest
from shardkv_node.process.log_queue import WAIT_VARIABLE

from tests.support.processes import Node
from tests.support.wire_replies import Refusal

pytestmark = [pytest.mark.wire, pytest.mark.skipif(sys.platform != "linux", reason="needs prlimit")]

#: The first allocates Python objects, the second blocks of the pages, and the third single large values.
WRITES = {
    "stream": lambda number: ("XADD", "key", "*", "body", "x" * 900),
    "hash": lambda number: ("HSET", "key", *(word for half in "ab" for word in (f"{half}{number}", "x" * 3000))),
    "large strings": lambda number: ("SETRANGE", f"key{number}", 8_000_000, "x"),
}


def _limit_memory(node: Node) -> None:
    mapped = int(Path(f"/proc/{node.pid}/statm").read_text().split()[0]) * resource.getpagesize()
    resource.prlimit(node.pid, resource.RLIMIT_AS, (mapped + (8 << 20), resource.RLIM_INFINITY))


@pytest.mark.parametrize("kind", WRITES)
def test_the_node_exits_with_a_line_in_its_log_and_restarts_from_its_aof(kind: str) -> None:
    with Node(appendonly="yes", auto_aof_rewrite_percentage=0) as node:
        with node.client() as client, suppress(ConnectionError):
            client.must(*WRITES[kind](0))
            _limit_memory(node)
            for first in count(1, 20):
                replies = client.pipeline(WRITES[kind](number) for number in range(first, first + 20))
                assert not any(isinstance(reply, Refusal) for reply in replies)
        assert node.process.wait(20) == 1
        assert node.log.splitlines()[-1].endswith("the system has refused an allocation. Exiting without saving.")
        node.restart()
        with node.client() as client:
            assert client("DBSIZE") >= 1
            if kind == "hash":
                assert client("HLEN", "key") % 2 == 0
                assert client("HLEN", "key") >= 2 * first


@pytest.mark.extended
@pytest.mark.parametrize("kind", ["stream", "large strings"])
def test_the_node_exits_although_its_log_is_blocked(kind: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(WAIT_VARIABLE, "")
    os.mkfifo(tmp_path / "log")
    pipe = os.open(tmp_path / "log", os.O_RDWR | os.O_NONBLOCK)
    with open(pipe, "wb", buffering=0) as log, Node(logfile=str(tmp_path / "log"), save="") as node:
        while log.write(b"\n"):
            pass
        with node.client() as client, suppress(ConnectionError):
            client.must(*WRITES[kind](0))
            _limit_memory(node)
            for first in count(1, 20):
                client.pipeline(WRITES[kind](number) for number in range(first, first + 20))
        assert node.process.wait(20) != 0
