"""Finds what is wrong with a surveyed cluster, or worth a warning. No I/O."""

from collections import Counter
from collections.abc import Iterator, Mapping

from ..address import Address
from ..planning.placement import choose_shard, overlap, spreading_failovers
from ..planning.plan import FEWEST_VOTERS
from ..planning.single_endpoint import is_endpoint_option
from ..shell_commands import admin_command
from ..slots import SLOTS, show_ranges, to_ranges
from ..survey.configuration import Configuration, differences
from ..survey.definitions import Comparison
from ..survey.intentions import unfinished_change
from ..survey.reports import NodeReport, Survey, voters_of
from ..survey.verdicts import was_reset
from ..survey.view import signature
from .findings import Finding
from .outdated_nodes import outdated_nodes
from .risks import electable_shards, is_catching_up, risks
from .stale_nodes import stale_nodes

#: A lock of this age, in milliseconds, is reported.
STUCK_MS = 3000
#: A certificate that expires within so many days is reported.
EXPIRY_DAYS = 14
_DAY = 86400


def examine(seen: Survey) -> list[Finding]:
    """Everything that is wrong or worth a warning, the worst first. Pure."""
    return [
        *outdated_nodes(seen),
        *(finding for finding, _ in stale_nodes(seen)),
        *coverage(seen),
        *unhealthy(seen),
        *disagreements(seen),
        *open_slots(seen),
        *slots_in_doubt(seen),
        *unlinked(seen),
        *not_ready(seen),
        *stuck_transactions(seen),
        *bad_certificates(seen),
        *missing_modules(seen),
        *shards_without_replicas(seen),
        *uneven_replicas(seen),
        *crowded_primaries(seen),
        *too_few_voters(seen),
        *missing_endpoints(seen),
        *(Finding(*risk, serious=False) for risk in risks(seen)),
    ]


def coverage(seen: Survey) -> Iterator[Finding]:
    """Slots with no owner or several. For a node that is unreachable or was reset, the first node's view is used."""
    owners: dict[int, list[NodeReport]] = {}
    for node in seen.nodes:
        line = node.line if node.own is None or was_reset(seen, node) else node.own
        for first, last in line.slots:
            for slot in range(first, last + 1):
                owners.setdefault(slot, []).append(node)
    missing = to_ranges(slot for slot in range(SLOTS) if slot not in owners)
    if missing:
        count = SLOTS - len(owners)
        yield Finding("uncovered", f"{count} of {SLOTS} slots are not covered: {show_ranges(missing)}")
    fights: dict[tuple[str, ...], list[int]] = {}
    for slot, claimants in owners.items():
        if len(claimants) > 1:
            fights.setdefault(tuple(str(node.address) for node in claimants), []).append(slot)
    for addresses, slots in fights.items():
        text = f"slots {show_ranges(to_ranges(slots))} are claimed by {' and '.join(addresses)}"
        yield Finding("conflict", text, addresses)


def unhealthy(seen: Survey) -> Iterator[Finding]:
    """Nodes that are unreachable, were reset, are marked as failed, or report the cluster down."""
    for node in seen.nodes:
        place = (str(node.address),)
        if was_reset(seen, node):
            yield Finding("reset", f"{node.address} got CLUSTER RESET, and the other nodes still list it", place)
        if node.failure is not None:
            text = node.failure if str(node.address) in node.failure else f"{node.address} {node.failure}"
            yield Finding("unreachable", text, place)
        if "fail" in node.line.flags:
            yield Finding("failing", f"{node.address} is marked as failed", place)
        elif "fail?" in node.line.flags:
            yield Finding("failing", f"{seen.asked} suspects that {node.address} has failed", place)
        if node.failure is None and node.cluster_state not in (None, "ok"):
            yield Finding("state", f"{node.address} reports the cluster's state as {node.cluster_state}", place)


def disagreements(seen: Survey) -> Iterator[Finding]:
    """Nodes whose members, roles or slots are not what most nodes see."""
    views = {str(node.address): signature(node.view) for node in seen.nodes if node.view is not None}
    if len(set(views.values())) < 2:
        return
    common = Counter(views.values()).most_common(1)[0][0]
    odd = tuple(address for address, view in views.items() if view != common)
    yield Finding(
        "disagreement", f"{len(odd)} of {len(views)} nodes see other members, roles or slots: {', '.join(odd)}", odd
    )


def open_slots(seen: Survey) -> Iterator[Finding]:
    """Slots in migrating or importing state."""
    for node in seen.nodes:
        own = node.own
        if own is None:
            continue
        for word, moves in (("migrating", own.migrating), ("importing", own.importing)):
            if moves:
                slots = show_ranges(to_ranges(slot for slot, _ in moves))
                yield Finding("open-slot", f"{node.address} has open slots, {word}: {slots}", (str(node.address),))


def slots_in_doubt(seen: Survey) -> Iterator[Finding]:
    """Slots that their owner refuses, because the target of their migration may have taken them."""
    for node in seen.answering:
        if slots := ", ".join(slots for slots, _ in node.doubts):
            text = f"{node.address} refuses slots {slots} until it learns whether their new owner has taken them"
            yield Finding("in-doubt", text, (str(node.address),))


def unlinked(seen: Survey) -> Iterator[Finding]:
    """Replicas that could not take over yet, and so would not protect their primary's data."""
    members = {node.line.id: node for node in seen.nodes if node.failure is None}
    for node in members.values():
        place, primary = (str(node.address),), members.get(node.line.primary or "")
        if not node.linked and node.copying:
            yield Finding("copying", f"{node.address} is still copying its primary's data", place)
        elif not node.linked and primary is not None and primary.is_unconfirmed:
            text = (
                f"{node.address} keeps its data until its primary {primary.address} is confirmed: {primary.not_ready}"
            )
            yield Finding("unlinked", text, place)
        elif not node.linked:
            text = f"{node.address} is not replicating: it has no link to its primary (see its log)"
            yield Finding("unlinked", text, place)
        elif primary is not None and is_catching_up(node, primary):
            text = f"{node.address} cannot take over yet: it is not in the in-sync set (if that lasts, see its log)"
            yield Finding("copying", text, place)


def not_ready(seen: Survey) -> Iterator[Finding]:
    """Primaries that refuse reads or writes, and nodes that are stopping or cannot write their nodes.conf."""
    for node in seen.answering:
        place, kind = (str(node.address),), "durability" if node.durability == "refusing" else "not-ready"
        if node.not_ready and (node.line.slots or node.is_unconfirmed or node.is_stopping):
            phase = f" ({node.phase.value})" if node.phase else ""
            yield Finding(kind, f"{node.address} is not ready{phase}: {node.not_ready}", place)
        elif kind == "durability":
            yield Finding(kind, f"{node.address} refuses reads and writes: durability quorum cannot be met now", place)
        elif node.line.slots and node.write_refusal:
            yield Finding("refuses-writes", f"{node.address} refuses writes: {node.write_refusal}", place)
        if node.nodes_conf_error:
            yield Finding("not-ready", f"{node.address} cannot write its nodes.conf: {node.nodes_conf_error}", place)


def stuck_transactions(seen: Survey) -> Iterator[Finding]:
    """Primaries with keys that a transaction across shards has kept locked for seconds."""
    for node in seen.answering:
        if node.line.is_primary and node.oldest_lock_ms >= STUCK_MS:
            text = f"{node.address} has keys that a transaction has locked for {node.oldest_lock_ms // 1000} s"
            for owner in seen.nodes:
                if any(first <= node.awaited_slot <= last for first, last in owner.line.slots):
                    text += f"; it waits for {owner.address}, which has slot {node.awaited_slot}"
            yield Finding("transaction", text, (str(node.address),))


def bad_certificates(seen: Survey) -> Iterator[Finding]:
    """Certificates that peers refuse, or that expire soon. Open links hide that until the next restart or failover."""
    expiring: dict[tuple[str, int], list[str]] = {}
    for node in seen.answering:
        if node.certificate_problem:
            text = f"the other nodes cannot make new links with {node.address}: {node.certificate_problem}"
            yield Finding("certificate", text, (str(node.address),))
            continue
        for kind, seconds in node.certificates:
            if seconds < EXPIRY_DAYS * _DAY:
                expiring.setdefault((kind, max(0, -(-seconds // _DAY))), []).append(str(node.address))
    for (kind, days), places in expiring.items():
        when = f"expires within {days} day(s)" if days else "has expired"
        text = f"{'a CA' if kind == 'ca' else f'the {kind}'} certificate of {', '.join(places)} {when}"
        yield Finding("certificate-expiry", text, tuple(places), serious=False)


def missing_modules(seen: Survey) -> Iterator[Finding]:
    """Nodes that lack a module of other nodes. It is only a warning, since every rolling upgrade passes this state."""
    everywhere = {name for node in seen.answering for name in node.modules}
    for node in seen.answering:
        if missing := ", ".join(sorted(everywhere - node.modules)):
            text = f"{node.address} lacks modules that other nodes have: {missing}"
            yield Finding("modules", text, (str(node.address),), serious=False)


def differing_definitions(comparison: Comparison) -> Iterator[Finding]:
    """Shards whose indexes, aliases, dictionaries or functions are not the cluster's."""
    for address, text in comparison.differences():
        yield Finding("definitions", text, (str(address),))
    for address, error in list(comparison.denied.items())[:1]:
        text = f"search definitions and functions were not compared: {address} answered {error}"
        yield Finding("definitions", text, tuple(map(str, comparison.denied)), serious=False)


def differing_configurations(told: Mapping[Address, Configuration]) -> Iterator[Finding]:
    """Users that differ between nodes, and options that do although they are the cluster's or should be equal."""
    for each in differences(told):
        kind = "single-endpoint" if is_endpoint_option(each.name) else "configuration"
        yield Finding(kind, each.text, each.odd, serious=False)


def shards_without_replicas(seen: Survey) -> Iterator[Finding]:
    """A primary without a replica where others have some: its slots go down with it."""
    copies = replicas_of(seen)
    bare = tuple(str(n.address) for n in seen.nodes if n.line.slots and not copies[n.line.id])
    if bare and any(copies.values()):
        repair = admin_command("add-node", "NEW_HOST:PORT", seen.asked, "--replica-of", bare[0])
        text = f"primaries without a replica: {', '.join(bare)} (run {repair})"
        yield Finding("no-replica", text, bare, serious=False)


def uneven_replicas(seen: Survey) -> Iterator[Finding]:
    """A shard that has at least two live replicas more than another, with the best replica to move."""
    shards = seen.live_shards()
    if not shards or len(richest := max(shards, key=len)) < min(map(len, shards)) + 2:
        return
    replica, poorest = min(
        ((replica, choose_shard(replica, shards)) for replica in richest[1:]),
        key=lambda move: (overlap(*move), [-count for count in overlap(move[0], richest)]),
    )
    places = str(richest[0].address), str(poorest[0].address)
    text = (
        f"{places[0]} has {len(richest) - 1} live replicas, and {places[1]} has {len(poorest) - 1} "
        f"(run {admin_command('replicate', seen.asked, replica.address, places[1])})"
    )
    yield Finding("uneven-replicas", text, places, serious=False)


def crowded_primaries(seen: Survey) -> Iterator[Finding]:
    """A host with more than its share of the primaries, if failovers can change that."""
    shards = electable_shards(seen)
    if failovers := spreading_failovers(shards):
        counts = Counter(shard[0].host for shard in shards)
        host = max((primary.host for _, primary in failovers), key=lambda host: counts[host])
        text = (
            f"the host {host} has {counts[host]} of {len(shards)} primaries "
            f"(run {admin_command('failover', seen.asked, '--spread')})"
        )
        yield Finding("uneven-primaries", text, tuple(str(old.address) for _, old in failovers), serious=False)


def too_few_voters(seen: Survey) -> Iterator[Finding]:
    """Replicas that could not be elected. A reshard can leave a cluster so, by taking a primary's last slot."""
    listed = any(node.votes for node in seen.nodes)
    voters = tuple(str(node.address) for node in voters_of(seen))
    if 0 < len(voters) < FEWEST_VOTERS and replicas_of(seen):
        kind = "voters" if listed else "primaries with slots"
        remedy = "" if len(seen.nodes) >= FEWEST_VOTERS else "add a node, and then "
        text = (
            f"no replica can take over by itself: an election needs {FEWEST_VOTERS} {kind}, not {len(voters)} "
            f"({remedy}run {admin_command('voters', seen.asked, '--auto')})"
        )
        yield Finding("no-majority", text, voters, serious=False)


def missing_endpoints(seen: Survey) -> Iterator[Finding]:
    """Nodes that could not serve the endpoint ports of the others if they became the front."""
    able = [node for node in seen.answering if not node.is_witness]
    lacking = tuple(str(node.address) for node in able if not node.endpoint_port)
    if lacking and any(node.endpoint_port for node in seen.answering):
        yield Finding("endpoint", f"the other nodes have an endpoint-port, but not {', '.join(lacking)}", lacking)


def foreign_replicas(seen: Survey) -> Iterator[Finding]:
    """Servers that replicate a primary without being members, as a replaced node does if it is started again."""
    members = {place for node in seen.nodes for place in (node.address, node.line.address)}
    for node in seen.answering:
        # A member may replicate from another address than the one for clients, so the numbers must differ too.
        has_more = len(node.followers) > sum(each.line.primary == node.line.id for each in seen.nodes)
        if has_more and (places := tuple(str(place) for place in node.followers if place not in members)):
            text = (
                f"{node.address} has replicas that are not in the cluster: {', '.join(places)} "
                "(stop any that was removed or replaced, and empty its directory)"
            )
            yield Finding("foreign-replica", text, places, serious=False)


def replaced_data(seen: Survey) -> Iterator[Finding]:
    """The files that nodes have kept, because they have replaced data that may exist nowhere else."""
    for node in seen.answering:
        if folders := ", ".join(node.replaced_data):
            text = f"{node.address} keeps data that it has replaced in its directory: {folders}"
            yield Finding("replaced-data", text, (str(node.address),), serious=False)


def unmet_intentions(seen: Survey) -> Iterator[Finding]:
    """A change of hosts that has not finished, and shards with fewer replicas than the cluster is meant to have."""
    if change := unfinished_change(seen):
        text = f"a change of hosts has not finished (unless it still runs, run {change.command(seen.asked)})"
        yield Finding("host-change", text, serious=False)
    elif short := tuple(str(shard[0].address) for shard in seen.live_shards() if len(shard) <= seen.wanted_replicas):
        text = f"{len(short)} shard(s) have fewer than {seen.wanted_replicas} live replica(s): {', '.join(short)}"
        yield Finding("missing-replicas", text, short, serious=False)


def single_copies(seen: Survey) -> Iterator[Finding]:
    """Shards with ``durability quorum`` whose writes are acknowledged by one node alone."""
    if alone := tuple(str(owner.address) for owner, *replicas in seen.live_shards() if owner.quorum and not replicas):
        repair = admin_command("add-node", "NEW_HOST:PORT", seen.asked, "--replica-of", alone[0])
        text = f"durability quorum cannot protect primaries without a live replica: {', '.join(alone)} (run {repair})"
        yield Finding("single-copy", text, alone, serious=False)


def replicas_of(seen: Survey) -> Counter[str]:
    """How many healthy replicas follow each primary id."""
    return Counter(
        node.line.primary
        for node in seen.nodes
        if node.line.primary is not None and node.failure is None and not node.line.is_failing
    )
