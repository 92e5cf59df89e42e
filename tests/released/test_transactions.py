"""Transactions across shards that one release has begun are finished by another."""

from __future__ import annotations

import shutil
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.released.released import V0_4
from tests.released.unfinished import FOLDER, OPTIONS, begin, finish, form
from tests.support.ports import free_port
from tests.support.processes import Node, wait_for
from tests.support.replication import link_is_up

pytestmark = [pytest.mark.wire, pytest.mark.extended]


@pytest.mark.parametrize("appendonly", ["no", "yes"], ids=["snapshot", "AOF"])
def test_the_unfinished_transactions_in_the_files_of_the_fourth_release_are_finished(
    tmp_path: Path, appendonly: str
) -> None:
    ports = {folder.name: (free_port(), free_port()) for folder in FOLDER.iterdir()}
    with ExitStack() as stack:
        nodes = []
        for name, (port, bus) in ports.items():
            conf = shutil.copytree(FOLDER / name, tmp_path / name) / "nodes.conf"
            for former, now in ports.items():
                conf.write_text(conf.read_text().replace(f":{former}@{int(former) + 10}", ":{}@{}".format(*now)))
            node = Node(dir=str(conf.parent), port=port, cluster_port=bus, appendonly=appendonly, **OPTIONS)
            nodes.append(stack.enter_context(node))
        finish(nodes)


@pytest.mark.parametrize("first", [Node, pytest.param(V0_4, marks=pytest.mark.long)])
def test_a_replica_of_one_release_finishes_the_transaction_of_a_primary_of_the_other(first: type[Node]) -> None:
    second = V0_4 if first is Node else Node
    with ExitStack() as stack:
        low, high, *replicas = (
            stack.enter_context(kind(cluster_port=free_port(), repl_diskless_sync_delay=0, **OPTIONS))
            for kind in (first, second, second, first)
        )
        form(low, high)
        clients = [stack.enter_context(replica.client()) for replica in replicas]
        for primary, client in zip((low, high), clients, strict=True):
            own = stack.enter_context(primary.client())
            client.must("CLUSTER", "MEET", primary.host, primary.port, own.must("CONFIG", "GET", "cluster-port")[1])
            wait_for(lambda c=client, o=own: c("CLUSTER", "REPLICATE", o.must("CLUSTER", "MYID")) == "OK", 30)
        everyone = [*clients, *(stack.enter_context(node.client()) for node in (low, high))]
        wait_for(lambda: all(map(link_is_up, clients)), 30)
        wait_for(lambda: all(each.must("CLUSTER", "NODES").count(b"slave") == 2 for each in everyone), 30)
        begin(stack, low, high)
        for client in clients:
            client.must("CLUSTER", "FAILOVER")
            name = client.must("CLUSTER", "MYID")
            wait_for(lambda n=name: all(b"slave " + n in each.must("CLUSTER", "NODES") for each in everyone), 30)
        finish(replicas)
