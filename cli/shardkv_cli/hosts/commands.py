"""``shardkv-admin add-host`` and ``remove-host``: their options, and what they print."""

from collections.abc import Iterator
from dataclasses import replace
from itertools import chain
from typing import Any

import click

from ..access import Access, wait_option
from ..address import Address, address_word, address_words
from ..advice.examination import examine
from ..advice.remedies import absent_nodes
from ..cluster.change_options import changing_options, if_unfinished
from ..confirmation import confirmed
from ..exits import Failure, Unchanged, run
from ..keeping.assessment import model_of
from ..keeping.model import Forget, Step
from ..planning.placement import flaws
from ..render import errors_as_json, finish, print_lines, show
from .change import HostChange, HostPlan

_replicas_option = click.option(
    "--replicas",
    type=click.IntRange(min=0),
    help="Replicas of each shard from now on; by default the cluster's number.",
)
_wait_option = wait_option(600.0, "Timeout for the nodes to agree and to sync, before each step.")


@click.command("add-host")
@click.argument("new", type=address_words, nargs=-1, required=True, metavar="NEW_HOST:PORT...")
@click.argument("address", type=address_word, metavar="HOST:PORT")
@click.option(
    "--replace", "old_host", metavar="OLD_HOST", help="Take the place of this live or dead host; move no slot."
)
@_replicas_option
@_wait_option
@changing_options
def add_host(
    new: tuple[tuple[Address, ...], ...],
    address: Address,
    old_host: str | None,
    replicas: int | None,
    wait: float,
    yes: bool,
    dry_run: bool,
    access: Access,
    as_json: bool,
) -> None:
    """Add the running, empty nodes of a host, or of several, to the cluster of HOST:PORT.

    They first restore missing copies, and then form as many shards as they can. Copies, primaries, votes and slots end
    up spread as by create-cluster. A replica leaves its shard only when its successor is in sync. Failed nodes are
    forgotten once every shard has its copies. If the command is interrupted, run it again.
    """
    if not (nodes := list(chain.from_iterable(new))):
        raise click.UsageError("name the new nodes, and then a node of the cluster")
    change = HostChange(address, nodes, old_host, access, wait)
    _run("add-host", change, replicas, yes=yes, dry_run=dry_run, as_json=as_json)


@click.command("remove-host")
@click.argument("address", type=address_word, metavar="HOST:PORT")
@click.argument("old_host", metavar="OLD_HOST")
@_replicas_option
@_wait_option
@changing_options
def remove_host(
    address: Address,
    old_host: str,
    replicas: int | None,
    wait: float,
    yes: bool,
    dry_run: bool,
    access: Access,
    as_json: bool,
) -> None:
    """Take all nodes of the live or dead OLD_HOST out of the cluster of HOST:PORT.

    The cluster keeps as many shards as the other nodes can hold with all their replicas. The command is refused if the
    keys would not fit, or if too few hosts would be left. If it is interrupted, run it again.
    """
    change = HostChange(address, [], old_host, access, wait)
    _run("remove-host", change, replicas, yes=yes, dry_run=dry_run, as_json=as_json)


def _run(verb: str, change: HostChange, replicas: int | None, *, yes: bool, dry_run: bool, as_json: bool) -> None:
    taken: list[Step] = []

    def report(step: Step) -> None:
        taken.append(step)
        if not as_json:
            show(f"Done: {step}", err=True)

    with errors_as_json(as_json, command=verb, result="failed"):
        planned = run(lambda: change.prepare(replicas))
        if planned.steps and (not as_json or not (yes or dry_run)):
            print_lines(as_json, *_lines(planned))
        if dry_run:
            finish(verb, "planned", as_json, "Nothing was changed (--dry-run).", **_document(planned))
            return
        confirmed("Continue?", yes=yes or not planned.steps)
        # The question may have been open for a long time.
        if planned.steps and not yes and _texts(run(lambda: change.prepare(replicas))) != _texts(planned):
            raise Unchanged("the cluster has changed since the plan was made: run the command again")
        with if_unfinished("to finish, run the same command again"):
            try:
                seen = run(lambda: change.carry_out(planned, report))
            except Unchanged as refusal:  # earlier steps may have changed something
                raise Failure(refusal.after_changes) from None
    warnings = [finding.text for finding in examine(seen)]
    show(*(f"Warning: {text}" for text in warnings), err=True)
    observed = replace(planned, steps=taken, after=model_of(seen, [node.line.id for node in absent_nodes(seen)]))
    result = "done" if taken else "nothing to do"
    line = f"{result.capitalize()}: the cluster has {_shape(observed)}."
    if any(isinstance(step, Forget) and not step.node.gone for step in taken):
        line += " The nodes that have left are empty, and you can stop them."
    finish(verb, result, as_json, line, **_document(observed), warnings=warnings)


def _texts(planned: HostPlan) -> list[str]:
    return [str(step) for step in planned.steps]


def _shape(planned: HostPlan) -> str:
    after = planned.after
    counts = [len(after.replicas_of(owner)) for owner in after.owners]
    replicas = " to ".join(map(str, sorted({min(counts), max(counts)})))
    hosts = {member.host for member in after.members if not member.gone}
    return f"{len(counts)} shard(s) with {replicas} replica(s) each, on {len(hosts)} host(s)"


def _lines(planned: HostPlan) -> Iterator[str]:
    yield f"The plan, for --replicas {planned.goal.replicas}:"
    yield from (f"{number:4}. {step} ({step.why})" for number, step in enumerate(planned.steps, 1))
    yield f"Afterwards the cluster has {_shape(planned)}:"
    for shard in _document(planned)["shards"]:
        yield f"  {shard['primary']} has {shard['slots']} slots; replicas: {', '.join(shard['replicas']) or 'none'}"
    yield from (f"  {spare.address} stays a spare" for spare in planned.after.spares)
    has_zones = len({member.zone for member in planned.after.members}) > 1
    for owner in planned.after.owners:
        if has_zones and flaws([owner, *planned.after.replicas_of(owner)], planned.goal.replicas + 1).zone:
            yield f"  copies of the shard of {owner.address} share a zone"
    yield from (f"  {forecast}" for forecast in planned.memory)


def _document(planned: HostPlan) -> dict[str, Any]:
    after = planned.after
    return {
        "replicas": planned.goal.replicas,
        "steps": [{"step": step.word, "text": str(step), "why": step.why} for step in planned.steps],
        "shards": [
            {
                "primary": str(owner.address),
                "slots": len(owner.slots),
                "replicas": sorted(str(replica.address) for replica in after.replicas_of(owner)),
            }
            for owner in sorted(after.owners, key=lambda owner: owner.address)
        ],
        "memory": [forecast.document() for forecast in planned.memory],
    }
