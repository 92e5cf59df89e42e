"""A survey keeps why a node did not answer, and what a node says of its own trouble."""

import resource
import socket
from datetime import UTC, datetime
from pathlib import Path

import pytest
import trio
from shardkv_cli.access import Access
from shardkv_cli.address import Address
from shardkv_cli.client import connect
from shardkv_cli.exits import Failure
from shardkv_cli.survey.asking import _sign_of_life, survey
from shardkv_cli.survey.reports import SignOfLife

from shardkv.cluster.phases import ReasonCode
from tests.support.any_cluster import ask, place
from tests.support.backup_clusters import admin, lone_cluster
from tests.support.certificates import Authority
from tests.support.ports import free_port
from tests.support.processes import Node, wait_for

pytestmark = pytest.mark.wire


def test_a_node_is_silent_only_once_its_port_is_closed(cluster_nodes) -> None:
    first, second = cluster_nodes(2)
    ask(first, "CLUSTER", "MEET", second.host, second.port)
    wait_for(lambda: b"handshake" not in ask(first, "CLUSTER", "NODES"), 60)

    def report():
        seen = trio.run(survey, Address(first.host, first.port), Access(timeout=60))
        return next(node for node in seen.nodes if node.address.port == second.port)

    assert report().not_ready_code is ReasonCode.NOT_JOINED
    ask(second, "CONFIG", "SET", "requirepass", "another")
    assert report().sign_of_life is SignOfLife.ERROR_REPLY
    second.kill()
    assert (report().sign_of_life, "cannot be reached" in report().failure) == (None, True)


def test_check_says_that_a_meet_may_wait_for_a_ban(cluster_nodes) -> None:
    first, member, forgotten = cluster_nodes(3)
    ask(first, "CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    for node in (member, forgotten):
        ask(first, "CLUSTER", "MEET", node.host, node.port)
    wait_for(lambda: b"handshake" not in ask(first, "CLUSTER", "NODES"), 60)
    # Until the nodes agree, check gives other advice first.
    wait_for(lambda: admin("check", place(first)).exit_code == 0, 60)
    ask(first, "CLUSTER", "FORGET", ask(forgotten, "CLUSTER", "MYID"))
    ask(first, "CLUSTER", "MEET", forgotten.host, forgotten.port)
    for asked in (first, forgotten):
        assert "only when its ban has ended" in " ".join(admin("check", place(asked)).output.split())


def test_check_advises_to_end_the_script_of_a_busy_node(cluster_nodes) -> None:
    first, second = cluster_nodes(2, busy_reply_threshold=50, cluster_node_timeout=60_000)
    ask(first, "CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    ask(first, "CLUSTER", "MEET", second.host, second.port)
    wait_for(lambda: b"handshake" not in ask(first, "CLUSTER", "NODES"), 60)
    with second.client() as runner:
        runner.send("EVAL", "while true do end", 0)
        wait_for(lambda: "send that node SCRIPT KILL" in admin("check", place(first)).output, 30)
        second.kill()


def test_a_node_tells_that_it_cannot_write_its_nodes_conf(cluster_nodes) -> None:
    [node] = cluster_nodes(1)

    def error() -> str:
        return trio.run(survey, Address(node.host, node.port), Access(timeout=60)).nodes[0].nodes_conf_error

    resource.prlimit(node.pid, resource.RLIMIT_FSIZE, (0, resource.RLIM_INFINITY))
    with node.client() as client:
        client.send("CLUSTER", "ADDSLOTS", 0)
        wait_for(lambda: error() == "File too large", 60)
        resource.prlimit(node.pid, resource.RLIMIT_FSIZE, (resource.RLIM_INFINITY,) * 2)
        wait_for(lambda: not error(), 60)


def test_the_last_node_of_a_cluster_is_not_called_healthy_without_its_replicas() -> None:
    with lone_cluster() as node:
        assert "Healthy" in admin("check", place(node)).output
        ask(node, "CONFIG", "SET", "cluster-replicas", 2)
        said = admin("check", place(node)).output
        assert ("fewer than the 2 replica(s)" in said, "Healthy" in said) == (True, False)


def failure_at(port: int, access: Access) -> Failure:
    async def ping() -> None:
        async with connect(Address("127.0.0.1", port), access) as client:
            await client.ask("PING")

    with pytest.raises(Failure) as raised:
        trio.run(ping)
    return raised.value


def test_a_port_that_accepts_and_stays_silent_is_a_sign_of_life(tmp_path: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as frozen:
        for tls in (None, Authority(tmp_path).client()):
            port, access = frozen.getsockname()[1], Access(timeout=0.1, tls=tls)
            wait_for(lambda port=port, access=access: _sign_of_life(failure_at(port, access)) is SignOfLife.CONNECTION)


def test_an_expired_certificate_is_named_and_a_restart_renews_it(tmp_path: Path) -> None:
    authority, port = Authority(tmp_path), free_port()
    options, access = authority.options(tls_port=port), Access(timeout=60, tls=authority.client())
    authority.issue("node", not_after=datetime(2020, 1, 1, tzinfo=UTC))
    with Node(save="", **options) as node:
        failure = failure_at(port, access)
        assert _sign_of_life(failure) is SignOfLife.EXPIRED_CERTIFICATE
        assert "certificate has expired; renew" in failure.message
        authority.issue("node")
        node.restart()
        (tmp_path / "other").mkdir()
        stranger = Access(timeout=60, tls=Authority(tmp_path / "other").client())
        assert _sign_of_life(failure_at(port, stranger)) is SignOfLife.TLS_FAILURE
        with pytest.raises(Failure, match="cluster support disabled"):  # It has got through.
            trio.run(survey, Address(node.host, port), access)
