"""The nodes that ``up`` runs on this host: their roles, and the files that start them as a cluster."""

import ipaddress
import os
import secrets
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import count, takewhile
from math import ceil, floor
from pathlib import Path
from typing import Final

from shardkv_node.disk.shared_config_file import shared_path

from shardkv.config import cmdline
from shardkv.config.quoting import quote

from ..access import Access
from ..address import Address
from ..exits import Failure, Unchanged
from ..launcher.kept_options import kept_file_and_port
from ..launcher.launch import prepare
from ..launcher.node_files import NODES_CONF, stored_nodes
from ..launcher.plan import LaunchPlan, plan_launch
from ..planning.newborn import Place, newborn_files
from ..planning.plan import FEWEST_PRIMARIES

#: The node options that enable per-slot load statistics.
COUNTING: Final = ("--cluster-slot-stats-enabled", "yes")
#: The role of a node that has run before.
PREVIOUS_ROLE: Final = "previous role"


@dataclass(frozen=True, slots=True)
class Shape:
    """The shape of a new cluster on ``hosts`` hosts."""

    shards: int
    replicas: int
    spares: int
    hosts: int = 1

    @property
    def working(self) -> int:
        """The initial number of primaries and replicas."""
        return self.shards * (1 + self.replicas)

    def roles(self) -> list[str]:
        """The initial role of each node on the first host."""
        spares = ["spare"] * self.spares
        if self.hosts > 1:
            # At least two: a single node would look like one that belongs to no cluster.
            return ["primary or replica"] * max(2, -(-self.working // self.hosts)) + spares
        replicas = [f"replica of primary {number % self.shards + 1}" for number in range(self.shards * self.replicas)]
        return ["primary"] * self.shards + replicas + spares


@dataclass(frozen=True, slots=True)
class Home:
    """The nodes of this host, each with its role. With ``newborn`` they are a whole cluster from their start."""

    plan: LaunchPlan
    roles: list[str]
    newborn: Shape | None


def earlier_homes(folder: Path, port: int) -> list[Path]:
    """The folders of the nodes that have run here before. A permission error is reported at startup."""
    homes = (folder / str(number) for number in count(port))
    return list(takewhile(lambda home: os.path.exists(home / NODES_CONF), homes))


def default_counts(folder: Path, port: int, shards: int | None, replicas: int | None) -> tuple[int, int]:
    """The numbers of shards and replicas. One that is not given is no larger than that of the folder's cluster, so that
    it adds no nodes."""
    homes = earlier_homes(folder, port)
    nodes = next((view for view in map(stored_nodes, homes) if any(node.slots for node in view)), [])
    owners = sum(bool(node.slots) for node in nodes)
    shards = shards or min(FEWEST_PRIMARIES, owners or FEWEST_PRIMARIES)
    if replicas is None:
        replicas = 2 if shards == 1 else 1
        if owners:
            # A node that has failed, or that the cluster has forgotten, still has its place in the folder.
            spares = sum(node.is_primary and not node.slots and not node.is_failing for node in nodes)
            average = (max(len(nodes), len(homes)) - spares - owners) / owners
            replicas = min(replicas, ceil(average) if shards > owners else floor(average))
    return shards, replicas


def plan_home(
    shape: Shape, port: int, folder: Path, options: Sequence[str], command: Sequence[str], *, joins: bool
) -> Home:
    """The nodes to run on this host. ``joins``: they join an existing cluster. Raises ValueError.

    Nodes that have run here before run again, unless none is to be run at all.
    """
    earlier = len(earlier_homes(folder, port))
    roles = ["spare"] * shape.spares if joins else shape.roles()
    if earlier and roles:
        roles = [PREVIOUS_ROLE] * earlier + ["spare"] * (len(roles) - earlier)
    newborn = None if earlier or joins or shape.hosts > 1 else shape
    file, _ = kept_file_and_port(folder)
    return Home(plan_launch(len(roles), port, folder, options, command, file), roles, newborn)


def options_of(host: str | None, access: Access, options: Sequence[str]) -> list[str]:
    """What nodes need so that other hosts reach them at ``host``. Raises ValueError."""
    if host is None:
        return []
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        raise ValueError(f"--host {host!r} is not an IP address, which this option requires") from None
    if address.is_unspecified:
        raise ValueError(f"--host {host} means every address of this host: give the one that other hosts connect to")
    if not address.is_loopback and access.password is None and "--protected-mode" not in options:
        raise ValueError(
            f"nodes without a password serve only their own host, not {host}: set one, preferably in REDISCLI_AUTH"
        )
    return ["--bind", host, "--cluster-announce-ip", host]


def _refuse_used_homes(plan: LaunchPlan) -> None:
    """A new cluster must not overwrite the nodes.conf of a node that has run. One that an interrupted start has left
    has only configuration files beside it. Raises Failure."""
    for node in plan.nodes:
        if os.path.isfile(node.home / NODES_CONF) and any(each.suffix != ".conf" for each in node.home.glob("*")):
            raise Unchanged(
                f"{node.home} has a node of an earlier cluster, but {plan.nodes[0].home} has none",
                f"To run the earlier nodes, give --port {node.home.name}. For a new cluster, give another --dir",
            )


def create_files(plan: LaunchPlan, home: Home, access: Access, seed: Address | None, kept: Sequence[str] = ()) -> None:
    """Makes the folders and files of the nodes. ``kept``: the end of the plan's options, which later runs keep. Raises
    Failure."""
    if home.newborn is not None:
        _refuse_used_homes(plan)
    lines = "".join(f"{line.text}\n" for line in cmdline.parse(plan.options[: len(plan.options) - len(kept)]).lines)
    if access.password is not None and access.user is None:
        lines += "".join(f"{name} {quote(access.password)}\n" for name in ("requirepass", "masterauth"))
    if seed is not None:  # in case this host's address changes across a restart
        lines += f"cluster-seeds {seed} {' '.join(node.seed for node in plan.nodes)}\n"
    prepare(plan, lines, kept)
    try:
        for node in plan.nodes:
            if not (node.home / NODES_CONF).exists():
                shared_path(node.home / NODES_CONF).unlink(missing_ok=True)  # an earlier cluster's
        if home.newborn is not None:
            places = [
                Place(secrets.token_hex(20), node.probe.host, node.probe.port, node.bus_port, node.tls_port)
                for node in plan.nodes
            ]
            texts = newborn_files(places, home.newborn.shards, home.newborn.spares)
            # The first node's file marks that all have been written: see plan_home.
            for node, text in reversed(list(zip(plan.nodes, texts, strict=True))):
                (node.home / NODES_CONF).write_text(text)
    except OSError as error:
        raise Failure(f"{error.filename or plan.folder}: {error.strerror}") from None
