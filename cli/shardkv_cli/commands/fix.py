"""``shardkv-admin fix``: closes open slots and assigns uncovered ones. Ambiguous cases are left alone.

If a slot is open on both source and target, or the target has taken it, its migration is finished. If it is open only
on the source, it is closed, but not while the target is unreachable: the source would create its keys a second time.
If it is open only on the target, its keys are moved back to the owner first. If several nodes import a slot, the move
to the last one is finished, and that node also gets the others' keys. An unassigned slot goes to the primary that has
keys in it, and empty ones are spread (``lost_slots.py``). Nothing is repaired on the word of a node whose files are
out of date, or while only a replica has the keys of such a slot.

Shards whose search definitions or functions differ get the latest version of each (``definitions.py``).
"""

from collections.abc import Sequence
from dataclasses import dataclass

import click

from ..access import Access
from ..address import Address, address_word
from ..advice.remedies import for_lost_node, has_lost_most_voters
from ..advice.stale_nodes import stale_nodes
from ..cluster.change_options import changing_options, look, primaries_of
from ..cluster.migration.mover import Mover
from ..confirmation import confirmed
from ..exits import Failure, Unchanged, run
from ..render import Progress, errors_as_json, finish, print_lines, show
from ..slots import SLOTS, show_ranges, to_ranges
from ..survey import definitions
from ..survey.asking import survey
from ..survey.reports import AnsweringNode, NodeReport, Survey, slots_of
from .lost_slots import assign, forget_shards, lost_primaries, require_no_other_keys, takers_among


@dataclass(frozen=True, slots=True)
class Repair:
    """One slot to be fixed: ``finish`` the move to ``target``, ``close`` it at ``source``, ``return`` its keys from
    ``target`` to ``source``, ``assign`` it to the node that has its keys, or ``wait`` for its target."""

    how: str
    slot: int
    source: NodeReport | None = None
    target: NodeReport | None = None

    def __str__(self) -> str:
        source = self.source.address if self.source is not None else "-"
        target = self.target.address if self.target is not None else "-"
        return {
            "finish": f"slot {self.slot}: finish its move from {source} to {target}",
            "close": f"slot {self.slot}: close it at {source}",
            "return": f"slot {self.slot}: move its keys from {target} back to {source}",
            "wait": f"slot {self.slot}: leave it open at {source}, because its target cannot be asked for its keys",
            "assign": f"slot {self.slot}: assign it to a primary",
        }[self.how]


def repairs(seen: Survey) -> list[Repair]:
    """The repairs needed, from the nodes' reports. Pure."""
    heads = primaries_of(seen)
    by_id = {node.line.id: node for node in heads}
    owners = {
        slot: node for node in heads for first, last in (node.own or node.line).slots for slot in range(first, last + 1)
    }
    found: dict[int, list[Repair]] = {}
    for slot, importers in _importers(heads).items():
        owner = owners.get(slot)
        if owner is None:
            continue
        opened = dict(owner.own.migrating).get(slot) if owner.own is not None else None
        taker = next((node for node in importers if node is not owner and node.line.id == opened), None)
        if taker is not None:
            found[slot] = [Repair("finish", slot, owner, taker)]
            owner = taker
        # The other importers' keys are older: clients were last redirected to this target.
        found.setdefault(slot, []).extend(
            Repair("close", slot, node) if node is owner else Repair("return", slot, owner, node)
            for node in importers
            if node is not taker
        )
    for node in heads:
        for slot, there in node.own.migrating if node.own is not None else ():
            target = by_id.get(there)
            if target is None or target.own is None:
                found[slot] = [Repair("wait", slot, node)]
            elif any(first <= slot <= last for first, last in target.own.slots):
                found[slot] = [Repair("finish", slot, node, target)]
            elif slot not in dict(target.own.importing):
                found.setdefault(slot, [Repair("close", slot, node)])
    claimed = {
        slot for node in seen.nodes for first, last in node.line.slots for slot in range(first, last + 1)
    } | owners.keys()
    found |= {slot: [Repair("assign", slot)] for slot in range(SLOTS) if slot not in claimed}
    todo = [repair for slot in sorted(found) for repair in found[slot]]
    return sorted(todo, key=lambda repair: repair.how == "wait")


def _importers(heads: Sequence[AnsweringNode]) -> dict[int, list[AnsweringNode]]:
    """The nodes that report importing each slot."""
    found: dict[int, list[AnsweringNode]] = {}
    for node in heads:
        for slot, _ in node.own.importing if node.own is not None else ():
            found.setdefault(slot, []).append(node)
    return found


async def apply_repair(mover: Mover, repair: Repair, heads: Sequence[NodeReport]) -> None:
    """Perform one repair."""
    slot = repair.slot
    if repair.how == "wait":
        raise Failure(
            f"Slot {slot} stays open: its target is not a reachable primary, and may have some of its keys. Run fix "
            "again when the target or its replica serves, or remove a lost target with CLUSTER FORGET, as "
            "--give-up-lost-slots does."
        )
    if repair.how == "assign":
        await assign(mover, [slot], heads)
        return
    assert repair.source is not None
    source = mover.client(repair.source)
    if repair.target is not None:
        target = mover.client(repair.target)
        if repair.how == "finish":
            await mover.move_keys(slot, repair.source, repair.target)
            await mover.settle(slot, repair.target, first=(target, source))
            return
        # The owner takes its own keys back: for that it needs no open slot, since it serves the slot.
        await mover.move_keys(slot, repair.target, repair.source, replace=False)
        await target.ask("CLUSTER", "SETSLOT", slot, "STABLE")
    await source.ask("CLUSTER", "SETSLOT", slot, "STABLE")


async def _repair_slots(seen: Survey, access: Access, progress: Progress) -> None:
    todo, heads = repairs(seen), primaries_of(seen)
    unassigned = [repair.slot for repair in todo if repair.how == "assign"]
    opened = [repair for repair in todo if repair.how != "assign"]
    async with Mover(seen.nodes, access) as mover:
        if unassigned:
            await assign(mover, unassigned, heads)
            progress.update("Slots fixed", len(unassigned), len(todo))
        for done, repair in enumerate(opened, len(unassigned) + 1):
            await apply_repair(mover, repair, heads)
            progress.update("Slots fixed", done, len(todo))


def _lines_of(todo: Sequence[Repair], lost: Sequence[NodeReport]) -> list[str]:
    """The plan for the slots."""
    lines = [
        f"slots {show_ranges(node.line.slots)}: give up their keys, and spread them over the other primaries. "
        f"{node.address} and its failed replicas are forgotten; do not start them again with their files"
        for node in lost
    ]
    for first, last in to_ranges(repair.slot for repair in todo if repair.how == "assign"):
        lines.append(
            str(Repair("assign", first)) if first == last else f"slots {first}-{last}: assign them to primaries"
        )
    return lines + [str(repair) for repair in todo if repair.how != "assign"]


async def _require_certainty(seen: Survey, access: Access, *, may_lose_keys: bool) -> None:
    """Raises Failure if a repair would have to guess which node's keys are the right ones."""
    if not may_lose_keys and (unassigned := [repair.slot for repair in repairs(seen) if repair.how == "assign"]):
        await require_no_other_keys(seen, unassigned, access)


def _require_current_files(seen: Survey, todo: Sequence[Repair], *, concerns_all: bool) -> None:
    """Raises Failure if a repair rests on a node whose files are out of date. Each rests on the node that was asked,
    and on the shards between which its keys move."""
    heads = {node.line.id for repair in todo for node in (repair.source, repair.target) if node is not None}
    places = {str(node.address) for node in seen.nodes if heads & {node.line.id, node.line.primary}}
    concerns_all |= any(repair.how == "assign" for repair in todo)
    for finding, advice in stale_nodes(seen):
        if concerns_all or (todo and not {*places, str(seen.asked)}.isdisjoint(finding.nodes)):
            raise Unchanged(finding.text, advice)


def _require_service(seen: Survey) -> None:
    """Raises Failure if lost nodes keep slots from being served, so that ``fix`` does not report success then."""
    lost = [node for node in seen.nodes if node.failure is not None]
    if owner := next((node for node in lost if node.line.slots), None):
        raise Failure(f"the slots {show_ranges(owner.line.slots)} are not served. {for_lost_node(seen, owner)}")
    needs_most_nodes = any(node.needs_most_nodes for node in seen.answering)
    if has_lost_most_voters(seen) or (needs_most_nodes and 2 * len(lost) >= len(seen.nodes)):
        raise Failure(f"too many nodes are down. {for_lost_node(seen, lost[0])}")


@click.command("fix")
@click.argument("address", type=address_word, metavar="HOST:PORT")
@click.option(
    "--give-up-lost-slots",
    is_flag=True,
    help="Forget each shard whose nodes have all failed, and spread its slots over the others. Its keys are lost, "
    "and so are keys of unassigned slots that only replicas have. Of two primaries with keys of such a slot, the one "
    "with more keys gets it.",
)
@changing_options
def fix(
    address: Address, yes: bool, dry_run: bool, access: Access, as_json: bool, give_up_lost_slots: bool = False
) -> None:
    """Fix open and uncovered slots in the cluster of HOST:PORT, for example after an interrupted migration, and give
    all shards the same search definitions and functions.

    If slots stay unserved because nodes are down, it says what to do, and exits with 1.
    """
    with errors_as_json(as_json, command="fix", result="failed"):
        seen = run(lambda: look(address, access, sound=False))
        todo, lost = repairs(seen), lost_primaries(seen) if give_up_lost_slots else []
        _require_current_files(seen, todo, concerns_all=bool(lost))
        run(lambda: _require_certainty(seen, access, may_lose_keys=give_up_lost_slots))
        if lost:
            takers_among(primaries_of(seen))
        differences = [text for _, text in run(lambda: definitions.compare(seen, access)).differences()]
        _require_current_files(seen, (), concerns_all=bool(differences))
        if not todo and not lost and not differences:
            _require_service(seen)
            show(*(f"Warning: {finding.text}. See check." for finding, _ in stale_nodes(seen)), err=True)
            finish("fix", "nothing to do", as_json, "Nothing to fix.", repairs=[])
            return
        slots = {repair.slot for repair in todo}.union(*map(slots_of, lost))
        counts = {"slot(s)": len(slots), "definition(s)": len(differences)}
        count = " and ".join(f"{number} {what}" for what, number in counts.items() if number)
        listed = [*_lines_of(todo, lost), *differences]
        if not as_json or not (yes or dry_run):
            shown = [f"  {line}" for line in listed]
            print_lines(as_json, f"{count} to fix:", *shown[:40], *(["  ..."] if len(shown) > 40 else []))
        if dry_run:
            finish("fix", "planned", as_json, "Nothing was changed (--dry-run).", repairs=listed)
            return
        confirmed("Fix them?", yes=yes)
        if lost:  # The question may have been open for a long time.
            seen = run(lambda: survey(address, access))
            if [node.line.id for node in lost_primaries(seen)] != [node.line.id for node in lost]:
                raise Unchanged("a node has returned or failed since the plan was made")
            seen = run(lambda: forget_shards(lost, seen, access))
        with Progress(quiet=as_json) as progress:
            run(lambda: _repair_slots(seen, access, progress))
        if differences:
            run(lambda: definitions.repair(seen, access))
        _require_service(seen)
    finish("fix", "done", as_json, f"{count} fixed.", repairs=listed)
