"""What a node does by itself must not make its event loop wait for a disk, a name server or the log."""

import os
import re
import signal
import socket
from collections.abc import Callable
from pathlib import Path
from typing import Final

import pytest
from shardkv_node.endpoint.listening import REPLICA_PORT_OFFSET
from shardkv_node.process.log_queue import WAIT_VARIABLE

from tests.faults.refusing import FailingNode, copy, info
from tests.support.any_cluster import ask
from tests.support.ports import free_port
from tests.support.processes import Node, OptionValue, wait_for
from tests.support.replication import link_is_up
from tests.support.wire import Client

pytestmark = pytest.mark.wire

#: The calls whose duration depends on a disk's queue, on the size of a file or on another machine.
SLOW: Final = ("fsync", "unlink", "replace", "write", "file.write", "file.read", "ftruncate", "waitpid", "getaddrinfo")
#: The slow calls that the event loop may still make, with the reasons. docs/reliability.md lists them for users.
ALLOWED: Final = {
    r"write in (clients\.reactor\.|.*AofWriter\._write)": "The guarantees rest on the append to the AOF.",
    r"write in \S*Scheduler\.call_early:": "Between two jobs, a compiled round makes that append. It has no frame.",
    r"fsync in .*AofSyncer\._run_here": "An incremental file must be whole on disk before the next one begins.",
    r"(write|fsync|replace) in .*write_atomically": "The manifest must name the next file before that gets a write.",
    r"file.read in disk\.found_files\.": "The manifest, the record and the ends of a snapshot are a few kilobytes.",
    r"write in .*Intake\.take": "A replica puts its primary's snapshot into the kernel's cache.",
    r"file.read in .*(Intake\._load|\._send_content)": "A snapshot that was just written is read in small steps.",
    r"file.read in (platforms|process\.process)\.": "The files of /proc are in memory.",
    r"unlink in disk\.durable_files\.delete:|replace in \S*TempFile\.rename": "A thread frees the file's blocks.",
    r"waitpid in .*Children\._listen": "The child has closed its pipe, so it has all but exited.",
}


def _make_node(folder: Path, **options: OptionValue) -> FailingNode:
    (folder / "node").mkdir()
    (folder / "node" / "redis.conf").touch()
    return FailingNode(folder / "control", dir=str(folder / "node"), appendonly="yes", **options)


def _check_calls(node: FailingNode, work: Callable[[], object], *, fsyncs: int) -> None:
    """Check that the event loop makes only allowed calls during some work, and syncs in so many places."""
    slow = [site for site in node.sites_of(work, "event loop") if site.partition(" ")[0] in SLOW]
    assert [site for site in slow if not re.match("|".join(ALLOWED), site)] == []
    assert sum(site.startswith("fsync") for site in slow) == fsyncs, slow


def _wait_for_rewrites(node: Node, count: int) -> None:
    wait_for(lambda: node.log.count("AOF rewrite finished successfully") == count, 30)


def test_rewrites_snapshots_and_full_syncs_make_only_the_listed_calls_in_the_event_loop(tmp_path: Path) -> None:
    node = _make_node(tmp_path, save=(1, 1), repl_diskless_sync="no", auto_aof_rewrite_min_size=1000)

    def grow() -> None:
        client.must("SET", "k", os.urandom(2 << 20))
        _wait_for_rewrites(node, 1)
        wait_for(lambda: info(client, "persistence")["rdb_changes_since_last_save"] == "0")

    def sync_fully() -> None:
        assert copy(node, client)
        client.must("REPLICAOF", primary.host, primary.port)
        wait_for(lambda: link_is_up(client), 30)
        _wait_for_rewrites(node, 2)

    with node, node.client() as client, Node(save="", repl_diskless_sync_delay=0) as primary:
        _check_calls(node, grow, fsyncs=3)  # A rewrite begins with those of the old file, the manifest and the folder.
        _check_calls(node, sync_fully, fsyncs=0)


def test_a_node_opens_a_port_that_has_become_free_without_looking_up_a_name(tmp_path: Path) -> None:
    port = free_port()
    node = _make_node(tmp_path, save="", bind="127.0.0.1", cluster_enabled="yes", endpoint_port=port)
    replica_port = ("127.0.0.1", port + REPLICA_PORT_OFFSET)

    def is_open() -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(replica_port) == 0

    with socket.create_server(replica_port) as occupant, node:
        wait_for(lambda: "This node has no replica port" in node.log)
        _check_calls(node, lambda: (occupant.close(), wait_for(is_open)), fsyncs=0)


@pytest.mark.extended
def test_a_node_with_host_names_dials_relays_and_migrates_without_a_lookup_in_the_event_loop(
    tmp_path: Path, start_node: Callable[..., Node]
) -> None:
    named = {"cluster_enabled": "yes", "cluster_announce_ip": "localhost", "bind_source_addr": "localhost"}
    node = _make_node(tmp_path, save="", endpoint_port=(port := free_port()), **named)
    front, target = start_node(endpoint_port=free_port(), **named), start_node()

    def connect_by_names() -> None:
        ask(front, "CLUSTER", "ADDSLOTSRANGE", 0, 8191)
        ask(node, "CLUSTER", "ADDSLOTSRANGE", 8192, 16383)
        ask(node, "CLUSTER", "MEET", front.host, front.port)
        wait_for(lambda: all(b"cluster_state:ok" in ask(each, "CLUSTER", "INFO") for each in (node, front)), 60)
        with Client(node.host, port) as relayed, node.client() as client:
            relayed.must("SET", "a", 1)
            migrate = ("MIGRATE", "localhost", target.port, "a", 0, 20_000, "COPY", "REPLACE")
            assert client.pipeline([migrate, ("MULTI",), migrate, ("EXEC",)])[::3] == ["OK", ["OK"]]

    def bind_by_name() -> None:
        ask(node, "CONFIG", "SET", "bind", "localhost")

    with node:
        for work, count in ((connect_by_names, 0), (bind_by_name, 1)):  # The second shows that lookups are seen.
            sites = node.sites_of(work, "event loop")
            assert sum(site.startswith("getaddrinfo") for site in sites) == count, sites


def test_a_node_serves_rewrites_and_stops_while_nobody_reads_its_log(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv(WAIT_VARIABLE, "")
    os.mkfifo(tmp_path / "log")
    node = Node(logfile=str(tmp_path / "log"), save="", appendonly="yes", enable_debug_command="yes")
    with open(os.open(tmp_path / "log", os.O_RDWR), "rb"), node, node.client() as client:
        assert client.pipeline([("DEBUG", "LOG", "x" * 10_000)] * 200) == ["OK"] * 200
        client.must("BGREWRITEAOF")
        wait_for(lambda: info(client, "persistence")["aof_rewrite_in_progress"] == "0")
        client.send("SHUTDOWN")
        wait_for(lambda: node.ended)


def test_a_killed_node_has_lost_no_line_of_its_log() -> None:
    with Node(save="", enable_debug_command="yes") as node, node.client() as client:
        client.pipeline([("DEBUG", "LOG", "last words")] * 100)
        os.kill(node.pid, signal.SIGKILL)
        wait_for(lambda: node.ended)
        assert node.log.count("last words") == 100
