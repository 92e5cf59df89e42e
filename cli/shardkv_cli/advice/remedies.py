"""The way out of each problem that ``check`` reports. No I/O.

A remedy ends with the command to run. Words in capitals, such as NEW_HOST:PORT, are for the operator to fill in.
"""

from collections.abc import Callable
from dataclasses import replace
from itertools import combinations
from typing import Final

from shardkv.cluster.phases import Phase

from ..address import Address
from ..planning.plan import Member
from ..shell_commands import admin_command, redis_cli_command, waiting_command
from ..slots import SLOTS
from ..survey.copies import heirs_of
from ..survey.reports import NodeReport, Survey, slots_of
from ..survey.verdicts import Verdict, how_to_reach, verdict_on, was_reset
from .findings import Advice, Finding
from .outdated_nodes import UPGRADE, refused_nodes
from .stale_nodes import stale_nodes

_BAN: Final = "(a node that was forgotten can join only when its ban has ended)"


def remedy(finding: Finding, seen: Survey) -> Advice:
    """What to do about a problem."""
    if refused_nodes(seen):
        return UPGRADE
    if stale := dict(stale_nodes(seen)):
        return stale.get(finding) or next(iter(stale.values()))
    named = [node for node in seen.nodes if str(node.address) in finding.nodes] or seen.nodes
    # A lost node and its successor can have the same address.
    node = min(named, key=lambda node: (node.failure is not None) != (finding.kind in ("unreachable", "failing")))
    return REMEDIES.get(finding.kind, _for_outage)(seen, node)


def has_lost_most_voters(seen: Survey) -> bool:
    """Whether the cluster has chosen voters, of which no majority answers."""
    voters = [node for node in seen.nodes if node.votes]
    return bool(voters) and 2 * sum(node.failure is None for node in voters) <= len(voters)


def host_name(node: NodeReport) -> str:
    """A node's host, or the beginning of its id if no node remembers where it was."""
    return node.host or node.line.id[:8]


def absent_nodes(seen: Survey) -> list[NodeReport]:
    """The members that do not answer this tool. Some of them may run: see ``verdicts.py``."""
    return [node for node in seen.nodes if node.failure is not None and "handshake" not in node.line.flags]


def needs_recovery(seen: Survey) -> bool:
    """Whether a shard that still has a copy waits for nodes that do not answer."""
    if not (lost := absent_nodes(seen)):
        return False
    owners, lost_ids = [node for node in seen.answering if node.line.slots], {node.line.id for node in lost}
    is_waiting = any(
        node.is_unconfirmed and (node.quorum or lost_ids.intersection(node.not_ready_nodes)) for node in owners
    )
    return is_waiting or has_lost_most_voters(seen) or any(node.line.slots and heirs_of(seen, node) for node in lost)


def recovery_command(seen: Survey) -> str:
    """The command that gives up all nodes that do not answer."""
    lost = absent_nodes(seen)
    options = [word for host in sorted(set(map(host_name, lost))) for word in ("--give-up", host)]
    has_lost_shard = any(node.line.slots and not heirs_of(seen, node) for node in lost)
    return admin_command("recover", seen.asked, *options, *["--give-up-lost-slots"] * has_lost_shard)


def for_reset_node(seen: Survey, node: NodeReport) -> Advice:
    """How a node returns that the cluster still lists after its reset."""
    words = ("add-node", node.address, seen.asked)
    if node.line.slots and not heirs_of(seen, node):
        return Advice("Bring it back, and then check again for its slots", admin_command(*words))
    when = ", once a replica has taken its slots" if node.line.slots else ""
    return Advice(f"Bring it back as a replica{when}", admin_command(*words, "--replica"))


def for_lost_node(seen: Survey, node: NodeReport) -> Advice:
    """What to do about a node that does not answer, or that its peers count as failed."""
    if was_reset(seen, node):
        return for_reset_node(seen, node)
    if node.has_disk_fault:
        return _for_refusal(seen, node)
    if node.is_stopping:
        return _wait(seen, f"{node.address} is shutting down. Start it again when it has stopped.")
    if node.failure is None or "handshake" in node.line.flags:
        ban = "" if node.failure is None else f" {_BAN}"
        return _wait(seen, f"The other nodes must reach the bus port {node.line.bus_port} of {node.address}{ban}.")
    if running := [each for each in (node, *absent_nodes(seen)) if verdict_on(seen, each) is Verdict.MAY_RUN]:
        step = _for_refusal(seen, running[0]) if running[0].has_disk_fault else Advice(how_to_reach(running[0]))
        return step.after(f"No node is given up while {running[0].address} may be running:")
    start = f"Start {node.address} again. If it is lost for good"
    if verdict_on(seen, node) is Verdict.REINSTALLED:
        start = f"A new node has the address of node {node.line.id[:8]}. If the old one's files are lost for good"
    if node.line.slots and not heirs_of(seen, node):
        command = admin_command("fix", seen.asked, "--give-up-lost-slots")
        text = f"{start}, as are its replicas, give up their keys"
        return Advice(text, recovery_command(seen) if needs_recovery(seen) else command)
    if needs_recovery(seen):
        return Advice(f"{start}, give up the writes that only the lost nodes have", recovery_command(seen))
    return Advice(f"{start}, remove it", admin_command("remove-node", seen.asked, node.line.id[:8]))


def _wait(seen: Survey, sentence: str) -> Advice:
    return Advice(f"{sentence} To wait for that", waiting_command(seen.asked))


def _fix(seen: Survey, node: NodeReport) -> Advice:
    return Advice("Repair the slots and definitions", admin_command("fix", seen.asked))


def _for_uncovered_slots(seen: Survey, node: NodeReport) -> Advice:
    """The peers of a node that has dropped slots may still count them as its own, so ``fix`` has to ask that node."""
    if len(seen.nodes) == 1 and not (node.line.slots or (node.failure is None and node.keys)):
        # With all slots, it would be a second cluster.
        return Advice(
            f"{seen.asked} is empty, and belongs to no cluster. For a new cluster, use create-cluster. If its host was "
            "reinstalled, ask a node of another host",
            admin_command("check", "OTHER_HOST:PORT"),
        )
    dropped = (each.address for each in seen.nodes if each.own and each.own.slot_count < each.line.slot_count)
    return Advice("Assign the slots", admin_command("fix", next(dropped, seen.asked)))


def _for_outage(seen: Survey, node: NodeReport) -> Advice:
    """The remedy for a problem that follows from another one."""
    if sum((each.own or each.line).slot_count for each in seen.nodes) < SLOTS:
        return _for_uncovered_slots(seen, node)
    return _for_disagreement(seen, node)


def _for_disagreement(seen: Survey, node: NodeReport) -> Advice:
    if lost := [each for each in seen.nodes if each.failure is not None]:  # a new node never hears of a failed one
        return for_lost_node(seen, min(lost, key=lambda each: not each.line.slots))
    if reset := [each for each in seen.nodes if was_reset(seen, each)]:
        return for_reset_node(seen, reset[0])
    members = {each.line.id for each in seen.nodes}
    for each in seen.nodes:
        known = {line.id: line for line in each.view or () if line.joined}
        for other in seen.nodes:
            if other.line.id not in known:
                return _for_strangers(seen, each, other)
        for line in known.values():
            if line.id not in members and not line.connected:
                command = admin_command("remove-node", each.address, line.id[:8])
                return Advice(f"Remove node {line.id[:8]} from all nodes", command)
    return _wait(seen, "The nodes settle this themselves if they can reach each other's bus ports.")


def _for_strangers(seen: Survey, node: NodeReport, unknown: NodeReport) -> Advice:
    """Once the nodes have met, each slot has one owner, and the keys that another one has in it are deleted."""
    owners = [(each, set(slots_of(replace(each, line=each.own)))) for each in seen.nodes if each.own]
    for (one, slots), (other, claimed) in combinations(owners, 2):
        if (one.keys or other.keys) and not slots.isdisjoint(claimed):
            return Advice(
                f"The cluster is split: {one.address} and {other.address} serve the same slots, and each may have "
                "writes that the other lacks. Do not let them meet. Stop the nodes of one side, and keep their "
                "directories for the keys that you need. Then check the other side."
            )
    ip = unknown.ip if unknown.failure is None else ""  # CLUSTER MEET takes no host name.
    place = Address(ip or unknown.address.host, unknown.address.port)
    command = redis_cli_command(node.address, *Member(unknown.line.id, place, unknown.line.bus_port).meeting)
    return Advice(f"Introduce {node.address} to the nodes that it does not know {_BAN}", command)


def _for_unlinked_replica(seen: Survey, node: NodeReport) -> Advice:
    primary = seen.primary_of(node)
    if node.has_disk_fault or node.phase is Phase.LOADING:
        return _for_refusal(seen, node)
    if primary is None:
        return _for_disagreement(seen, node)
    if primary.failure is not None:
        return for_lost_node(seen, primary)
    if primary.is_unconfirmed or primary.phase is Phase.LOADING:
        return _for_refusal(seen, primary)
    return Advice(
        f"If {node.address} stays without a link, correct the password, TLS option or firewall that its log points to, "
        "or remove it",
        admin_command("remove-node", seen.asked, node.address),
    )


def _for_slots_in_doubt(seen: Survey, node: NodeReport) -> Advice:
    targets = {target for _, target in node.doubts} if node.failure is None else set()
    for target in seen.nodes:
        if target.line.id in targets:
            return for_lost_node(seen, target).after(
                "Removing the new owner's shard loses any writes that it has taken."
            )
    return _for_outage(seen, node)


def _for_transaction(seen: Survey, node: NodeReport) -> Advice:
    if any(each.failure is not None and each.line.slots for each in seen.nodes):
        return _for_outage(seen, node)
    first = seen.answering[0]  # any node passes the command on
    place = Address(first.address.host, first.endpoint_port or first.address.port)
    return Advice(
        "If a script holds the keys, end it. Its writes so far stay, and the rest of its MULTI is not run",
        redis_cli_command(place, "SCRIPT", "KILL"),
    )


def _for_refusal(seen: Survey, node: NodeReport) -> Advice:
    if node.phase in (Phase.LOADING, Phase.STOPPING):
        return _wait(seen, f"Let {node.address} finish {node.phase.value}, and start it if it ends.")
    if node.failure is None and node.nodes_conf_error and not node.has_disk_fault:
        return _wait(seen, f"Make room on the disk of {node.address}, or repair it.")
    if node.has_disk_fault:
        save = redis_cli_command(node.address, "BGSAVE")
        return Advice(f"Make room on the disk of {node.address}, or repair it. Then save", save)
    if node.failure is not None or node.is_unconfirmed:
        return _for_outage(seen, node)
    has_majority = 2 * sum(each.failure is None for each in seen.nodes) > len(seen.nodes)
    if node.lacks_replicas and (has_majority or node.voters_record_sets):
        return Advice(
            f"Bring the replicas of {node.address} back, or lower min-replicas-to-write, or add a replica",
            admin_command("add-node", "NEW_HOST:PORT", seen.asked, "--replica-of", node.address),
        )
    if node.is_full:
        command = admin_command("config", seen.asked, "set", "maxmemory", "BYTES")
        return Advice("Delete keys, add a host, or raise the limit", command)
    return _for_outage(seen, node)


#: For each kind of problem, the remedy from the cluster and a node that the problem is about.
REMEDIES: Final[dict[str, Callable[[Survey, NodeReport], Advice]]] = {
    "uncovered": _for_uncovered_slots,
    "open-slot": _fix,
    "in-doubt": _for_slots_in_doubt,
    "definitions": _fix,
    "conflict": _for_disagreement,
    "disagreement": _for_disagreement,
    "unreachable": for_lost_node,
    "failing": for_lost_node,
    "reset": for_reset_node,
    "state": _for_outage,
    "transaction": _for_transaction,
    "unlinked": _for_unlinked_replica,
    "not-ready": _for_refusal,
    "durability": _for_refusal,
    "refuses-writes": _for_refusal,
    "copying": lambda seen, node: _wait(seen, "The replicas catch up by themselves if they can reach their primaries."),
    "data": lambda seen, node: Advice("Give the replica a full sync", admin_command("resync", node.address)),
    "not-compared": lambda seen, node: Advice(
        "Compare again as a user who may run SYNC",
        f"{admin_command('check', seen.asked, '--data')} --timeout 60",
    ),
    "certificate": lambda seen, node: Advice(
        f"Give {node.address} a good certificate, also in its configuration file",
        redis_cli_command(node.address, "CONFIG", "SET", "tls-cert-file", "CERT_FILE", "tls-key-file", "KEY_FILE"),
    ),
    "endpoint": lambda seen, node: Advice(
        f"Give {node.address} an endpoint port, also in its configuration file",
        redis_cli_command(node.address, "CONFIG", "SET", "endpoint-port", "FREE_PORT"),
    ),
}
