"""The clusters that promise strict serializability."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from tests.faults.world import World
from tests.support.forks import run_admin
from tests.support.namespaces import Network
from tests.support.ports import free_port
from tests.support.processes import Node, OptionValue


@dataclass(frozen=True)
class Deployment:
    """A cluster with one host for each node, or with a node of every shard on each host."""

    shards: int
    replicas: int  #: of each shard
    options: Mapping[str, OptionValue] = field(default_factory=dict)
    #: the option that has the clients' port; another than ``port`` is given a free one
    entrance: str = "port"
    shares_hosts: bool = False
    loses_files: bool = False  #: its faults are older disks and resets
    derives: bool = False  #: its nodes are given no option that they can derive
    is_formed_by_redis_cli: bool = False

    @property
    def hosts(self) -> tuple[str, ...]:
        """Their names."""
        return tuple(
            f"host{number}" for number in range((1 if self.shares_hosts else self.shards) * (1 + self.replicas))
        )


_DERIVED: Final = ("save", "appendonly", "appendfsync", "shutdown-on-sigterm")
_SINGLE_ENDPOINT: Final = {"cluster_proxy": "yes", "cluster_proxy_cross_slot": "yes"}
DEPLOYMENTS: Final = {
    "quorum": Deployment(3, 1, _SINGLE_ENDPOINT | {"durability": "quorum"}),
    "endpoint": Deployment(1, 2, {"durability": "quorum", "min_replicas_to_write": 1}, "endpoint-port"),
    "hosts": Deployment(
        3, 2, _SINGLE_ENDPOINT | {"durability": "quorum", "min_replicas_to_write": 1}, shares_hosts=True
    ),
    "files": Deployment(1, 2, {"durability": "quorum", "min_replicas_to_write": 1}, "endpoint-port", loses_files=True),
    "defaults": Deployment(1, 2, entrance="endpoint-port", derives=True),
    "redis-cli": Deployment(3, 1, _SINGLE_ENDPOINT, derives=True, is_formed_by_redis_cli=True),
    "disk": Deployment(3, 0, _SINGLE_ENDPOINT),
}


class Deployed(World):
    """A deployment's running nodes."""

    def __init__(self, deployment: Deployment, network: Network | None) -> None:
        options = {"appendfsync": "always", "enable_debug_command": "yes", "shutdown_on_sigterm": "failover"}
        options |= deployment.options
        sides = deployment.hosts * (deployment.shards if deployment.shares_hosts else 1)
        super().__init__(Node, network, sides, **options)
        self.deployment = deployment
        for server in self.servers:
            for name in _DERIVED if deployment.derives else ():
                del server.options[name]
            if deployment.entrance not in server.options:
                server.options[deployment.entrance] = free_port()

    def create(self, addresses: list[str]) -> None:
        """See ``World``."""
        if self.deployment.is_formed_by_redis_cli:
            super().create(addresses)
            return
        done = run_admin("create-cluster", *addresses, "--replicas", self.deployment.replicas, "--yes")
        assert done.returncode == 0, done.stdout + done.stderr

    @property
    def entrances(self) -> list[tuple[str, int]]:
        """Where clients connect, in the order of the hosts."""
        return [(server.host, int(str(server.options[self.deployment.entrance]))) for server in self.servers]
