"""Nodes that start again at other addresses."""

import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager

from shardkv_cli.planning.newborn import Place, newborn_files

from tests.support.processes import Node, OptionValue, wait_for
from tests.wire.migration.filled_slots import all_there, fill

#: Milliseconds: a machine with busy cores takes a second or two to start a node.
NODE_TIMEOUT = 10_000
KEYS = 3000
OPTIONS: dict[str, OptionValue] = {
    "cluster_enabled": "yes",
    "cluster_node_timeout": NODE_TIMEOUT,
    "appendonly": "yes",
    "appendfsync": "always",  # else the last writes before a kill -9 may be missing, wherever nodes start again
    "save": "",
    "repl_diskless_sync_delay": 0,
    "protected_mode": "no",
}


@contextmanager
def cluster_of(nodes: Sequence[Node]) -> Iterator[None]:
    """Three primaries with a replica each that serve, with keys in all parts of the range."""
    with ExitStack() as stack:
        for node in nodes:
            stack.callback(node.stop)
        files = newborn_files([Place(f"{number + 1:040x}", n.host, n.port) for number, n in enumerate(nodes)], 3)
        for node, text in zip(nodes, files, strict=True):
            (node.folder / "nodes.conf").write_text(text)
            node.start()
        wait_for(lambda: whole(nodes), 60, "the cluster stands")
        fill(nodes[0], KEYS)
        yield


def whole(nodes: Sequence[Node]) -> bool:
    """Whether all nodes report ok with the right addresses, and each replica has its primary's data."""
    places = {f"{node.host}:{node.port}" for node in nodes}
    for node in nodes:
        with node.client(timeout=5.0) as client:
            told = client.must("CLUSTER", "NODES").decode().splitlines()
            info = client.must("CLUSTER", "INFO") + client.must("INFO", "replication")
        if b"cluster_state:ok" not in info or b"master_link_status:down" in info:
            return False
        if {line.split()[1].partition("@")[0] for line in told} != places:
            return False
    return True


def start_anew(nodes: Sequence[Node]) -> None:
    """Restart all nodes and check that they find each other in time, with all keys."""
    for node in nodes:
        node.start()
    began = time.monotonic()
    wait_for(lambda: whole(nodes), 2 * NODE_TIMEOUT / 1000, "the nodes have met again")
    print(f"\nwhole {time.monotonic() - began:.1f} s after the last node was started")
    assert all_there(nodes[0], KEYS)
