"""Undoing FLUSHALL with the AOF of a real node."""

import os
from collections.abc import Callable

import pytest
from click.testing import CliRunner
from shardkv_cli.commands.restore import restore

from tests.support.processes import Node, wait_for

pytestmark = pytest.mark.wire


def test_a_flushall_is_undone_once_the_node_has_stopped(start_node: Callable[..., Node]) -> None:
    node = start_node(appendonly="yes", aof_timestamp_enabled="yes", save=(3600, 1))
    with node.client() as client:
        client.must("MSET", "a", 1, "b", 2)
        at = int(client("TIME")[0])
        wait_for(lambda: int(client("TIME")[0]) > at)
        client.must("FLUSHALL")
    words = [str(node.folder), "--yes", "--at"]
    assert "is in use" in CliRunner().invoke(restore, [*words, str(at)]).output
    node.terminate()
    assert "nothing earlier" in CliRunner().invoke(restore, [*words, str(at - 3600)]).output
    assert CliRunner().invoke(restore, [*words, str(at)]).exit_code == 0
    with node.start().client() as client:
        assert client("MGET", "a", "b") == [b"1", b"2"]


@pytest.mark.parametrize("restarts", [False, True])
def test_writes_after_timestamps_were_switched_off_are_not_taken_for_earlier_ones(
    start_node: Callable[..., Node], restarts: bool
) -> None:
    node = start_node(appendonly="yes")
    with node.client() as client:
        client.must("CONFIG", "SET", "aof-timestamp-enabled", "yes")
        client.must("SET", "a", 1)
        if not restarts:
            client.must("CONFIG", "SET", "aof-timestamp-enabled", "no")
    with (node.restart() if restarts else node).client() as client:
        at = int(client("TIME")[0])
        client.must("FLUSHALL")
    node.terminate()
    for path in node.folder.rglob("*.incr.aof"):
        os.utime(path, (at + 1, at + 1))
    result = CliRunner().invoke(restore, [str(node.folder), "--yes", "--at", str(at)])
    assert result.exit_code != 0
    assert "without aof-timestamp-enabled" in result.output
