"""A shard whose primary is stopped."""

from collections.abc import Callable

from tests.support.forks import run_admin
from tests.support.processes import Node, wait_for
from tests.support.replication import replication


def shard(start: Callable[..., list[Node]], size: int, **options: str) -> list[Node]:
    """A primary and its replicas."""
    nodes = start(size, cluster_node_timeout=600_000, repl_diskless_sync_delay=0, **options)
    with nodes[0].client() as owner:
        owner.must("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
        wait_for(lambda: owner("SET", "count", 0) == "OK", 30)
    for node in nodes[1:]:
        places = f"{node.host}:{node.port}", f"{nodes[0].host}:{nodes[0].port}"
        added = run_admin("add-node", *places, "--replica-of", places[1], "--yes")
        assert added.returncode == 0, added.stderr
    return nodes


def role(node: Node) -> str:
    with node.client() as client:
        return replication(client)["role"]
