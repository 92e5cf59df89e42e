"""What an operator should know about a launch before its nodes start."""

import os
from collections.abc import Iterable, Iterator
from typing import Final

from shardkv.utf8 import to_text

from ..config_files import SECRET_FILE
from .node_files import ports_in
from .plan import LaunchPlan
from .secret import read_secret

_MB: Final = 2**20
#: What the interpreter of a node needs, by docs/sizing.md.
_PROCESS_BYTES: Final = 100 * _MB
#: The launcher cannot know how many replicas a primary will have, and assumes those of the production configuration.
_REPLICAS: Final = 2


def memory_needed(plan: LaunchPlan) -> int | None:
    """The bytes that the nodes may need together, by the rule of docs/sizing.md. None if they have no limit."""
    config = plan.config
    buffers = _REPLICAS * config.client_output_buffer_limit["replica"][0]
    return len(plan.nodes) * (2 * config.maxmemory + _PROCESS_BYTES + buffers) if config.maxmemory else None


def memory_remarks(plan: LaunchPlan, available: int) -> Iterator[str]:
    """Say how much memory the nodes may need, and warn if that is more than the ``available`` bytes."""
    needed = memory_needed(plan)
    if needed is None:
        return
    yield (
        f"The {len(plan.nodes)} node(s) may need {needed // _MB:,} MB together: each twice its maxmemory while it "
        f"saves, {_PROCESS_BYTES // _MB} MB for itself, and output buffers for {_REPLICAS} replicas."
    )
    if needed > available:
        yield f"Warning: this host has only {available // _MB:,} MB. Lower maxmemory, or run fewer nodes."


def remarks_on_other_hosts(plan: LaunchPlan) -> Iterator[str]:
    """At the first launch of a folder, say what a cluster of several hosts needs."""
    config = plan.config
    if ports_in(plan.folder):
        return
    if config.protected_mode and not (config.requirepass or config.user or config.aclfile):
        yield "Only this host can use the nodes. For a cluster of several hosts, give each the same --requirepass."
    elif not plan.local:
        ports, bus_ports = _span(node.probe.port for node in plan.nodes), _span(node.bus_port for node in plan.nodes)
        yield (
            f"Other hosts must reach the ports {ports} and {bus_ports}. Once they all run, name the HOST:PORT of each "
            "node to shardkv-admin create-cluster."
        )


def _span(ports: Iterable[int]) -> str:
    first, *others = ports
    return f"{first} to {others[-1]}" if others else str(first)


def folder_remarks(plan: LaunchPlan) -> Iterator[str]:
    """Warn of what earlier launches have left in the folder, if it disagrees with this one. Raises Failure."""
    if left_out := sorted(set(ports_in(plan.folder)) - {node.probe.port for node in plan.nodes}):
        yield f"Warning: {plan.folder} also has nodes that are not started: {', '.join(map(str, left_out))}."
    path, secret = plan.folder / SECRET_FILE, to_text(plan.config.cluster_auth_secret)
    if secret and not plan.config.cluster_auth_secret_file and os.path.exists(path) and read_secret(path) != secret:
        yield (
            f"Warning: the nodes keep the secret in {path}, which their peers may rely on. "
            "To use the configured cluster-auth-secret, delete that file and launch them again."
        )
