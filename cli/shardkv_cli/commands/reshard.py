"""``shardkv-admin reshard`` and ``rebalance``: move slots between primaries while clients are served."""

from collections.abc import Callable, Sequence
from typing import Any

import click

from ..access import Access
from ..address import Address, address_word
from ..client import Client, connect
from ..cluster.change_options import changing_options, find, look, not_a_primary, primaries_of
from ..cluster.forecast import Forecast, forecast_memory, require_room
from ..cluster.migration.mover import Mover, Unfinished, require_writable
from ..confirmation import confirmed
from ..exits import Failure, Unchanged, run
from ..numbers import FloatRange
from ..planning.slot_moves import Move, MoveError, rebalance, reshard, summary
from ..render import Progress, emit, errors_as_json, print_lines
from ..slots import show_ranges, to_ranges
from ..survey.reports import NodeReport, Survey, slots_of
from ..survey.view import parse_info


def planned(make: Callable[[], tuple[Move, ...]]) -> tuple[Move, ...]:
    """Compute a plan, raising Failure if it is impossible."""
    try:
        return make()
    except MoveError as error:
        raise Unchanged(f"{error}") from None


def lines_of(moves: Sequence[Move], forecasts: Sequence[Forecast] = ()) -> list[str]:
    """A plan as lines of text."""
    return [
        f"  {source} -> {target}: {len(slots)} slot(s) {show_ranges(to_ranges(slots))}"
        for (source, target), slots in summary(moves).items()
    ] + [f"  {forecast}" for forecast in forecasts]


def document(verb: str, result: str, moves: Sequence[Move], **more: Any) -> dict[str, Any]:
    """A plan as a JSON document."""
    return {
        "command": verb,
        "result": result,
        "moves": [
            {"from": source, "to": target, "slots": [list(pair) for pair in to_ranges(slots)]}
            for (source, target), slots in summary(moves).items()
        ],
        **more,
    }


def carry_out(
    verb: str, seen: Survey, moves: Sequence[Move], access: Access, *, yes: bool, dry_run: bool, as_json: bool
) -> None:
    """Show the moves, ask for confirmation, and perform them."""
    if not moves:
        if as_json:
            emit(document(verb, "nothing to do", moves))
        else:
            print_lines(as_json, "Nothing to do.")
        return
    forecasts = run(lambda: forecast_memory(moves, access))
    require_room(forecasts)
    require_writable(moves)
    memory = [forecast.document() for forecast in forecasts]
    if not as_json or not (yes or dry_run):
        print_lines(as_json, f"{len(moves)} slot(s) to move:", *lines_of(moves, forecasts))
    if dry_run:
        if as_json:
            emit(document(verb, "planned", moves, memory=memory))
        else:
            print_lines(as_json, "Nothing was changed (--dry-run).")
        return
    confirmed("Move them?", yes=yes)

    async def go() -> Mover:
        with Progress(quiet=as_json) as progress:
            async with Mover(seen.nodes, access) as mover:
                await mover.carry_out(moves, progress)
                return mover

    mover = run(go)
    if as_json:
        emit(document(verb, "done", moves, keys=mover.keys, memory=memory))
    else:
        print_lines(as_json, f"{mover.moved} slot(s) with {mover.keys} key(s) moved.")


@click.command("reshard")
@click.argument("address", type=address_word, metavar="HOST:PORT")
@click.option(
    "--to", "target", required=True, metavar="NODE", help="The primary that receives the slots: HOST:PORT or an id."
)
@click.option(
    "--from", "sources", multiple=True, metavar="NODE", help="The primaries that give slots; all others by default."
)
@click.option("--slots", "count", type=click.IntRange(min=1), required=True, help="How many.")
@changing_options
def reshard_command(
    address: Address,
    target: str,
    sources: tuple[str, ...],
    count: int,
    yes: bool,
    dry_run: bool,
    access: Access,
    as_json: bool,
) -> None:
    """Move a number of slots to one primary of the cluster of HOST:PORT."""
    with errors_as_json(as_json, command="reshard", result="failed"):
        seen = run(lambda: look(address, access))
        taker = find(seen, target)
        givers = [find(seen, word) for word in sources] or [
            node for node in primaries_of(seen) if node is not taker and node.line.slots
        ]
        for node in [taker, *givers]:
            if not node.line.is_primary:
                raise not_a_primary(seen, node)
        moves = planned(lambda: reshard(givers, taker, count))
        try:
            carry_out("reshard", seen, moves, access, yes=yes, dry_run=dry_run, as_json=as_json)
        except Unfinished as failure:  # The same command would move that many slots once more.
            advice = (
                f"move the rest with --slots {count - failure.done}, or with fewer if {taker.address} has more than "
                f"{taker.line.slot_count + failure.done} slots by then"
            )
            raise Failure(failure.with_advice(advice)) from None


async def costs_of(primaries: Sequence[NodeReport], by: str, access: Access) -> dict[int, float]:
    """Each slot's cost: 1, its key count, or its share of the node's memory by key count."""
    costs: dict[int, float] = {}
    for node in primaries:
        slots = slots_of(node)
        if by == "slots":
            costs.update(dict.fromkeys(slots, 1.0))
            continue
        async with connect(node.address, access) as client:
            counts = await client.many([("CLUSTER", "COUNTKEYSINSLOT", slot) for slot in slots])
            unit = await memory_per_key(client) if by == "memory" else 1.0
        costs.update({slot: unit * count for slot, count in zip(slots, counts, strict=True) if isinstance(count, int)})
    return costs


async def memory_per_key(client: Client) -> float:
    """Bytes that a key of this node takes on average."""
    info = parse_info(await client.text("INFO", "memory"))
    keys = await client.number("DBSIZE")
    return float(info.get("used_memory_dataset", "0")) / keys if keys else 1.0


def weights_of(
    seen: Survey, primaries: Sequence[NodeReport], words: Sequence[str], use_empty: bool
) -> dict[str, float]:
    """Each primary's weight. Raises Failure for an argument that is not NODE=WEIGHT."""
    weights = {
        node.line.id: 1.0 if node.line.slots or (use_empty and not node.is_witness) else 0.0 for node in primaries
    }
    for word in words:
        name, equals, number = word.rpartition("=")
        node = find(seen, name)
        try:
            weight = float(number)
        except ValueError:
            weight = -1.0
        if not equals or not 0 <= weight < float("inf") or node.line.id not in weights:
            raise Unchanged(f"{word!r} is not NODE=WEIGHT with a primary and a non-negative number")
        weights[node.line.id] = weight
    return weights


@click.command("rebalance")
@click.argument("address", type=address_word, metavar="HOST:PORT")
@click.option(
    "--by",
    type=click.Choice(["slots", "keys", "memory"]),
    default="slots",
    show_default=True,
    help="What to balance.",
)
@click.option(
    "--weight", "words", multiple=True, metavar="NODE=WEIGHT", help="A primary's relative weight (default 1)."
)
@click.option("--use-empty", is_flag=True, help="Give slots to primaries that have none.")
@click.option(
    "--threshold",
    type=FloatRange(min=0),
    default=2.0,
    show_default=True,
    metavar="PERCENT",
    help="Do nothing if all primaries are within this percentage of their share.",
)
@changing_options
def rebalance_command(
    address: Address,
    by: str,
    words: tuple[str, ...],
    use_empty: bool,
    threshold: float,
    yes: bool,
    dry_run: bool,
    access: Access,
    as_json: bool,
) -> None:
    """Spread slots, keys or memory evenly over the primaries of the cluster of HOST:PORT."""
    with errors_as_json(as_json, command="rebalance", result="failed"):
        seen = run(lambda: look(address, access))
        primaries = primaries_of(seen)
        weights = weights_of(seen, primaries, words, use_empty)
        costs = run(lambda: costs_of(primaries, by, access))
        carrying = [node for node in primaries if weights[node.line.id] or node.line.slots]
        moves = planned(lambda: rebalance(carrying, weights, costs, threshold))
        able = [node for node in primaries if not node.is_witness and not node.write_refusal]
        empty = [str(node.address) for node in able if node not in carrying]
        if empty and not use_empty:
            print_lines(as_json, f"Primaries without slots get some only with --use-empty: {', '.join(empty)}")
        carry_out("rebalance", seen, moves, access, yes=yes, dry_run=dry_run, as_json=as_json)
