"""The start of a cluster node: its lock on nodes.conf, its bus port and its first view."""

import secrets
from pathlib import Path
from typing import TYPE_CHECKING

from shardkv.cluster.topology import nodesconf
from shardkv.cluster.topology.nodes import MASTER, Node
from shardkv.cluster.topology.view import ClusterView
from shardkv.config.texts import read_text

from ..disk.durable_files import FileLock
from .nodes_file import NodesFile, NodesFileFault

if TYPE_CHECKING:
    from shardkv.config import Config

    from ..process.logs import Log

#: The bus port's offset from the client port, unless ``cluster-port`` is set.
BUS_PORT_OFFSET = 10_000
HIGHEST_PORT = 65_535


def lock_nodes_file(path: Path) -> FileLock:
    """Keep other nodes from using this nodes.conf. Raises NodesFileFault."""
    try:
        return FileLock(path)
    except BlockingIOError as error:
        raise NodesFileFault(
            f"Sorry, the cluster configuration file {path} is already used by a different "
            "Redis Cluster node. "
            "Please make sure that different nodes use different cluster configuration files."
        ) from error
    except OSError as error:
        raise NodesFileFault(f"Can't open {path} in order to acquire a lock: {error.strerror}") from error


def first_view(file: NodesFile, path: Path, config: Config, log: Log) -> ClusterView:
    """The view in nodes.conf, or that of a new node, with the configured ports. Raises NodesFileFault."""
    port = config.port or config.tls_port
    base = (config.tls_cluster and config.tls_port) or port
    bus_port = config.cluster_port or base + BUS_PORT_OFFSET
    if bus_port > HIGHEST_PORT:
        raise NodesFileFault(
            f"The cluster bus port would be {bus_port}: use a port of {HIGHEST_PORT - BUS_PORT_OFFSET} or "
            "less, or set cluster-port."
        )
    try:
        text = read_text(file.read())
    except OSError as error:
        raise NodesFileFault(f"Loading the cluster node config from {path}: {error.strerror}") from error
    if not text:
        identity = secrets.token_hex(20)
        log("notice", f"No cluster configuration found, I'm {identity}")
        return ClusterView.alone(
            Node(
                identity,
                ip="",
                port=port,
                bus_port=bus_port,
                tls_port=config.tls_port,
                flags=MASTER,
                shard_id=secrets.token_hex(20),
            )
        )
    try:
        view = nodesconf.load(text)
    except nodesconf.NodesConfFault as fault:
        raise NodesFileFault(f"Unrecoverable error: corrupted cluster config file {path}: {fault}") from fault
    if view is None:
        raise NodesFileFault(
            f"Unrecoverable error: corrupted cluster config file {path}: it has no entry for this node"
        )
    log("notice", f"Node configuration loaded, I'm {view.myself}")
    return view.amend(view.myself, port=port, bus_port=bus_port, tls_port=config.tls_port)
