"""A node with an AOF is killed under load and restarts with all the writes that it guaranteed."""

from pathlib import Path
from random import Random

import pytest
from shardkv_testing import ServerFault

from tests.support.crashing import crash_once
from tests.support.processes import Node
from tests.support.wire import request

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


@pytest.mark.parametrize("written", [0, 10])
def test_a_start_moves_aside_what_follows_a_sector_that_a_power_cut_has_lost(tmp_path, written):
    first, second = request("SET", "a", 1), request("SET", "b", 2)
    with Node(dir=str(tmp_path)) as node:
        node.kill()
    file, torn = tmp_path / "appendonlydir/appendonly.aof.1.incr.aof", second[:written].ljust(4096 - len(first), b"\0")
    file.write_bytes(first + torn + second)
    with pytest.raises(ServerFault, match="Bad file format"):
        Node(dir=str(tmp_path), aof_load_truncated="no").start()
    with Node(dir=str(tmp_path)) as node, node.client() as client:
        assert client.must("KEYS", "*") == [b"a"]
    assert [path.read_bytes() for path in file.parent.glob("*.torn-*")] == [torn + second]


def test_a_bitmap_behind_other_damage_is_not_taken_for_a_lost_sector(tmp_path):
    with Node(dir=str(tmp_path)) as node:
        node.kill()
    before = (
        request("SET", "a", 1) + request("SET", "b", "x" * 100).replace(b"*", b"?") + b"*3\r\n$3\r\nSET\r\n$1\r\nc\r\n"
    )
    data = (before + b"$4000\r\n").ljust(1024, b"\0").ljust(len(before) + 7 + 4000, b"\1") + b"\r\n"
    (file := tmp_path / "appendonlydir/appendonly.aof.1.incr.aof").write_bytes(data)
    with pytest.raises(ServerFault, match="Bad file format"):
        Node(dir=str(tmp_path)).start()
    assert file.read_bytes() == data
