"""One shard with two replicas, in place of a standalone node."""

import secrets
from contextlib import suppress
from itertools import cycle
from typing import Any, Self

from shardkv_cli.planning.newborn import Place, newborn_files
from shardkv_testing.cluster import Cluster, ClusterServer

from .ports import free_ports
from .processes import Node, OptionValue, wait_for
from .replication import link_is_up
from .wire import Client


def endpoint_of(node: ClusterServer, **options: Any) -> Client:
    return Client(node.host, node.endpoint_port, **options)


def info_of(node: ClusterServer) -> dict[str, str]:
    return dict(line.split(":", 1) for line in node.request("INFO").splitlines() if ":" in line)


def front_of(cluster: Cluster) -> ClusterServer:
    wait_for(lambda: any(info_of(node)["endpoint_front"] == "1" for node in cluster.nodes if not node.ended))
    return next(node for node in cluster.nodes if not node.ended and info_of(node)["endpoint_front"] == "1")


def wait_for_endpoint(host: str, port: int) -> None:
    """A replica refuses clients until it has heard of an ``endpoint-port`` that CONFIG SET has given its primary."""

    def is_served() -> bool:
        with suppress(ConnectionError), Client(host, port) as client:
            return client("PING") == "PONG"
        return False

    wait_for(is_served, 60)


def wait_for_replicas(replicas: list[Node]) -> None:
    for replica in replicas:
        with replica.client() as client:
            wait_for(lambda client=client: link_is_up(client), 30, "the replica has synced")


class Front(Node):
    """The primary, with these options. Its clients connect to the three endpoint ports in turns."""

    def __init__(self, **options: OptionValue) -> None:
        self.endpoint_ports = free_ports(3)
        self._turns = cycle(self.endpoint_ports)
        self._is_formed = False
        common = {"cluster_enabled": "yes", "repl_diskless_sync_delay": 0, "save": "", "cluster_auth_secret": "nodes"}
        super().__init__(**common | options, endpoint_port=self.endpoint_ports[0])
        self.replicas = [
            Node(**common, endpoint_port=port, enable_debug_command="yes") for port in self.endpoint_ports[1:]
        ]

    def start(self) -> Self:
        nodes = [self, *self.replicas]
        places = [Place(secrets.token_hex(20), node.host, node.port) for node in nodes]
        for node, text in zip(nodes, newborn_files(places, shards=1), strict=True):
            (node.folder / "nodes.conf").write_text(text)
        super().start()
        try:
            for replica in self.replicas:
                replica.start()
            wait_for_replicas(self.replicas)
        except BaseException:
            self.stop()
            raise
        self._is_formed = True
        return self

    def client(self, resp3: bool = False, timeout: float = 20.0) -> Client:
        return Client(self.host, next(self._turns) if self._is_formed else self.port, resp3, timeout)

    def stop(self) -> None:
        super().stop()
        for replica in self.replicas:
            replica.stop()
