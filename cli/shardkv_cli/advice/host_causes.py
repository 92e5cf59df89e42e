"""Recognizes the trouble of whole hosts behind the findings of ``check``, and says what to do about it. No I/O."""

from collections import Counter
from collections.abc import Collection, Sequence
from typing import Final

from ..address import Address
from ..server_texts import disk_error_in
from ..shell_commands import admin_command, redis_cli_command, waiting_command
from ..survey.copies import heirs_of
from ..survey.intentions import HOST_CHANGE, WANTED_REPLICAS, Change, unfinished_change
from ..survey.reports import AnsweringNode, NodeReport, Survey, address_of, voters_of
from ..survey.verdicts import Verdict, has_shown_life, how_to_reach, verdict_on, was_reset
from .findings import Cause, Finding
from .remedies import absent_nodes, for_reset_node, host_name, needs_recovery, recovery_command

_REFUSALS: Final = frozenset({"not-ready", "durability", "refuses-writes"})
_CHANGING_ROLES: Final = frozenset({"state", "disagreement", "conflict", "copying"})
#: What any node can show while others are missing.
_OUTAGE: Final = (
    _REFUSALS | _CHANGING_ROLES | {"unlinked", "not-compared", "unreachable", "failing", "transaction", "in-doubt"}
)
#: One piece of advice asks for no more hosts than this.
_MOST_NEW_HOSTS: Final = 4


def host_causes(seen: Survey, findings: Sequence[Finding]) -> list[Cause]:
    """The causes that concern hosts, the most urgent first."""
    full = {str(node.address) for node in seen.answering if node.is_full}

    def symptoms(kinds: Collection[str]) -> list[Finding]:
        return [
            finding
            for finding in findings
            if finding.kind in kinds and not (finding.kind == "refuses-writes" and full.intersection(finding.nodes))
        ]

    causes, silent = [], absent_nodes(seen)
    faulty = [node for node in seen.answering if node.has_disk_fault or node.nodes_conf_error]
    lost = [node for node in silent if verdict_on(seen, node).is_lost]
    hidden = [node for node in silent if node not in lost]
    for step in dict.fromkeys(map(how_to_reach, hidden)):
        nodes = [node for node in hidden if how_to_reach(node) == step]
        lines = [f"this tool cannot ask {_named(seen, nodes)}, which may be running.", str(nodes[0].failure)]
        # Nodes that refuse this tool often refuse their peers too.
        causes.append(Cause(lines, [step], symptoms(_OUTAGE if has_shown_life(nodes[0]) else {"unreachable"})))
    if faulty:  # A node that cannot write cannot take part in a recovery either.
        first = faulty[0]
        error = first.nodes_conf_error or disk_error_in(first.not_ready)
        text = f"{_named(seen, faulty)} cannot write to disk: {error}."
        causes.append(Cause([text], _advice_for_disks(seen, faulty), symptoms(_OUTAGE)))
    if lost:
        causes.append(Cause([_describe_loss(seen, lost)], _advice_for_loss(seen, lost), symptoms(_OUTAGE)))
    if stopping := [node for node in seen.nodes if node.is_stopping]:
        advice = ["if this is a restart, wait:", waiting_command(seen.asked)]
        causes.append(Cause([f"a shutdown has begun on {_named(seen, stopping)}."], advice, symptoms(_OUTAGE)))
    if reset := [node for node in seen.nodes if was_reset(seen, node)]:
        text = f"{_named(seen, reset)} got CLUSTER RESET, and the other nodes still list it."
        causes.append(Cause([text], _advice_for_reset(seen, reset[0]), symptoms(_OUTAGE | {"reset"})))
    # A node that cannot write its nodes.conf falls silent on the bus.
    cut_off = [node for node in cut_off_nodes(seen) if node not in reset]
    if cut_off := [node for node in cut_off if all(node.host != other.host for other in faulty)]:
        ports = ", ".join(map(str, sorted({node.line.bus_port for node in cut_off})))
        text = f"the other nodes cannot reach {_named(seen, cut_off)}, although this tool can."
        advice = [
            f"repair the network for the bus ports {ports}, or the disk if a log names that. Then wait:",
            waiting_command(seen.asked),
        ]
        causes.append(Cause([text], advice, symptoms(_OUTAGE)))
    if causes:
        return causes
    alone = {str(shard[0].address) for shard in seen.live_shards() if len(shard) <= shard[0].min_replicas}
    refusals = [finding for finding in symptoms(_REFUSALS) if alone.issuperset(finding.nodes)]
    if change := unfinished_change(seen):
        advice = ["unless its command still runs, finish it:", change.command(seen.asked)]
        advice += ["Or leave the nodes as they are now:", admin_command("config", seen.asked, "set", HOST_CHANGE, "")]
        text = "a change of hosts has begun, and has not finished."
        return [Cause([text], advice, symptoms(_CHANGING_ROLES) + refusals)]
    if short := [shard for shard in seen.live_shards() if len(shard) <= seen.wanted_replicas]:
        text = f"{len(short)} shard(s) have fewer than the {seen.wanted_replicas} replica(s) of {WANTED_REPLICAS}."
        return [Cause([text], _advice_for_missing_replicas(seen, short), refusals)]
    return []


def cut_off_nodes(seen: Survey) -> list[NodeReport]:
    """The nodes that answer this tool, but not most voters."""
    voters = voters_of(seen)
    votes = Counter(line.id for voter in voters for line in voter.view or () if line.is_failing)
    running = (node for node in seen.nodes if node.failure is None and not node.is_stopping)
    return [node for node in running if 2 * votes[node.line.id] > len(voters)]


def _not_reinstalled(seen: Survey, lost: Sequence[NodeReport]) -> list[NodeReport]:
    return [node for node in lost if verdict_on(seen, node) is not Verdict.REINSTALLED]


def _are_whole_hosts(seen: Survey, nodes: Sequence[NodeReport]) -> bool:
    hosts = {node.host for node in nodes}
    return "" not in hosts and sum(node.host in hosts for node in seen.nodes) == len(nodes)


def _named(seen: Survey, nodes: Sequence[NodeReport]) -> str:
    """For example "the host 10.0.0.3 (2 nodes)", or "the node 10.0.0.3:7000" if its host has other nodes."""
    plural = "s" * (len(nodes) > 1)
    if _are_whole_hosts(seen, nodes):
        hosts = sorted({node.host for node in nodes})
        return f"the host{'s' * (len(hosts) > 1)} {' and '.join(hosts)} ({len(nodes)} node{plural})"
    names = sorted(str(address_of(node)) if node.host else host_name(node) for node in nodes)
    return f"the node{plural} {', '.join(names)}"


def _are_several(seen: Survey, nodes: Sequence[NodeReport]) -> bool:
    return len({node.host for node in nodes} if _are_whole_hosts(seen, nodes) else nodes) > 1


def _describe_loss(seen: Survey, lost: Sequence[NodeReport]) -> str:
    down = _not_reinstalled(seen, lost)
    wiped = [node for node in lost if node not in down]
    parts = [f"{_named(seen, wiped)} came back without the old files"] if wiped else []
    if down:
        risk = ", and may have writes that the others lack" * (
            _holds_up_shards(seen, lost) and not _heirs_with_all_writes(seen, lost)
        )
        parts.append(f"{_named(seen, down)} {'are' if _are_several(seen, down) else 'is'} unreachable{risk}")
    return f"{', and '.join(parts)}."


def _holds_up_shards(seen: Survey, lost: Sequence[NodeReport]) -> bool:
    return needs_recovery(seen) or any(node.line.slots for node in lost)


def _advice_for_loss(seen: Survey, lost: Sequence[NodeReport]) -> list[str]:
    if len(lost) < len(absent_nodes(seen)):  # The others may have the best copies, or may still serve.
        return ["start what is down, or repair the network. No node is given up until this tool can ask all that run."]
    effect, command = _way_without(seen, lost)
    if not (down := _not_reinstalled(seen, lost)):
        return [f"if those files are gone for good, as after CLUSTER RESET HARD, {effect}:", command]
    them, they_are = ("them", "they are") if _are_several(seen, down) else ("it", "it is")
    restart = f"start {them} again, or repair the network. That gives up no write."
    if heirs := _heirs_with_all_writes(seen, lost):
        commands = [admin_command("failover", seen.asked, heir.address, "--force") for heir in heirs]
        return [restart, "Nor does a takeover by a replica whose AOF is whole:", *commands]
    return [restart, f"If {they_are} gone for good, {effect}:", command]


def _heirs_with_all_writes(seen: Survey, lost: Sequence[NodeReport]) -> list[AnsweringNode]:
    """For each lost primary, a replica that CLUSTER FAILOVER FORCE can promote. There are none unless all have one."""
    heirs = [
        [heir for heir in heirs_of(seen, node) if heir.outside_set and heir.may_be_forced]
        for node in lost
        if node.line.slots
    ]
    return [each[0] for each in heirs] if all(heirs) else []


def _way_without(seen: Survey, lost: Sequence[NodeReport]) -> tuple[str, str]:
    """What the command for nodes that never return does, and that command."""
    if count := sum(bool(node.line.slots) and not heirs_of(seen, node) for node in lost):
        return f"this gives up all keys of {count} shard(s), and the writes that others lack", recovery_command(seen)
    if needs_recovery(seen):
        return "this continues from the best remaining copies, and loses the writes that they lack", recovery_command(
            seen
        )
    first = [node for node in lost if node.host == lost[0].host]
    if (change := unfinished_change(seen)) and change.old_host == first[0].host:
        return "this finishes the change of hosts", change.command(seen.asked)
    if not _are_whole_hosts(seen, first):
        return f"this removes {_named(seen, lost[:1])}", admin_command("remove-node", seen.asked, lost[0].line.id[:8])
    if not _not_reinstalled(seen, first):
        return "this fills the new nodes from the other hosts", Change(
            sorted(map(address_of, first)), first[0].host
        ).command(seen.asked)
    new = sorted(Address("NEW_HOST", address_of(node).port) for node in first)
    return f"start empty nodes on a NEW_HOST, and replace {first[0].host}", Change(new, first[0].host).command(
        seen.asked
    )


def _advice_for_reset(seen: Survey, node: NodeReport) -> list[str]:
    removal = admin_command("remove-node", seen.asked, node.line.id[:8])
    return for_reset_node(seen, node).lines + ([] if node.line.slots else ["Or take it out for good:", removal])


def _advice_for_disks(seen: Survey, faulty: Sequence[NodeReport]) -> list[str]:
    first = "make room on that disk or repair it, but delete nothing in appendonlydir."
    if saves := [
        redis_cli_command(node.address, "BGSAVE") for node in faulty if node.failure is None and node.save_failed
    ]:
        return [f"{first} Then save:", "; ".join(saves)]
    if absent_nodes(seen):  # The cluster does not become healthy by waiting.
        return [f"{first} Then check again."]
    return [f"{first} Then wait:", waiting_command(seen.asked)]


def _advice_for_missing_replicas(seen: Survey, short: Sequence[Sequence[NodeReport]]) -> list[str]:
    """Each missing copy of a shard needs a host of its own."""
    lacks = [min(seen.wanted_replicas + 1 - len(shard), _MOST_NEW_HOSTS) for shard in short]
    if sum(lacks) == 1:
        command = admin_command("add-node", "NEW_HOST:PORT", seen.asked, "--replica-of", short[0][0].address)
        return ["start an empty node, and add it:", command]
    port, new = min(node.address.port for node in seen.nodes), list[Address]()
    hosts = [f"NEW_HOST{number + 1}" for number in range(max(lacks))] if max(lacks) > 1 else ["NEW_HOST"]
    for number, host in enumerate(hosts):
        new += [Address(host, port + at) for at in range(sum(lack > number for lack in lacks))]
    return [f"start empty nodes on {' and '.join(hosts)}, and add them:", Change(new, None).command(seen.asked)]
