"""A node with an AOF is killed under load and restarts with all the writes that it guaranteed."""

from __future__ import annotations

from pathlib import Path
from random import Random

import pytest

from tests.support.crashing import crash_once
from tests.support.processes import Node

pytestmark = pytest.mark.wire


@pytest.mark.parametrize("policy", ["always", "everysec", "no"])
def test_a_killed_node_comes_back_with_what_it_promised(tmp_path: Path, policy: str, seed: int) -> None:
    crash_once(tmp_path, policy, Random(f"{seed}/{policy}"), rewrites=True)


def test_writes_after_swapdb_are_replayed_into_the_same_database() -> None:
    with Node(save="", appendonly="yes") as node:
        with node.client() as client:
            client.pipeline([("SET", "key", "old"), ("SWAPDB", 0, 1), ("SET", "key", "new")])
        node.kill()
        with node.start().client() as client:
            assert client.pipeline([("GET", "key"), ("SELECT", 1), ("GET", "key")]) == [b"new", "OK", b"old"]
