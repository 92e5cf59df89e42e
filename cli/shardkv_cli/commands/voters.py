"""``shardkv-admin voters``."""

from collections.abc import Sequence

import click

from ..access import Access
from ..address import Address, address_word
from ..cluster.change_options import changing_options, find, look
from ..cluster.voters import change_voters
from ..confirmation import confirmed
from ..exits import run
from ..planning.voters import best_voters
from ..render import errors_as_json, finish
from ..survey.asking import survey
from ..survey.reports import NodeReport


@click.command("voters")
@click.argument("address", type=address_word, metavar="HOST:PORT")
@click.argument("nodes", nargs=-1, metavar="[NODE]...")
@click.option("--auto", is_flag=True, help="Choose one running node of each host: three nodes, or five.")
@click.option(
    "--force",
    is_flag=True,
    help="Do not ask the present voters. Only if most of them are lost for good: if they still run, "
    "the cluster can split and lose writes.",
)
@changing_options
def voters(
    address: Address,
    nodes: tuple[str, ...],
    auto: bool,
    force: bool,
    yes: bool,
    dry_run: bool,
    access: Access,
    as_json: bool,
) -> None:
    """Show or set the voters of the cluster of HOST:PORT, whose majority decides on failovers.

    Until a cluster is given voters, its primaries with slots vote. A NODE is HOST:PORT or an id; a voter without slots
    or a primary is a witness.
    """
    if nodes and auto:
        raise click.UsageError("give either nodes or --auto")
    if force and not (nodes or auto):
        raise click.UsageError("--force needs nodes or --auto")
    with errors_as_json(as_json, command="voters", result="failed"):
        seen = run(lambda: look(address, access, sound=False) if nodes or auto else survey(address, access))
        present = [node for node in seen.nodes if node.votes]
        wanted = best_voters(seen) if auto else [find(seen, word) for word in nodes] or present
        wanted = [node for node in seen.nodes if node in wanted]
        if wanted == present:
            _report("unchanged", as_json, present, "The voters are" if present else "The primaries with slots vote")
        elif dry_run:
            _report("planned", as_json, wanted, "The voters would be")
        else:
            risk = "If most of the present voters still run, the cluster can split and lose writes. " if force else ""
            confirmed(f"{risk}Make {_listed(wanted)} the voters?", yes=yes)
            run(lambda: change_voters(seen, wanted, access, force=force))
            _report("done", as_json, wanted, "The voters are now")


def _listed(nodes: Sequence[NodeReport]) -> str:
    return ", ".join(str(node.address) for node in nodes)


def _report(result: str, as_json: bool, nodes: Sequence[NodeReport], text: str) -> None:
    listed = [{"address": str(node.address), "id": node.line.id} for node in nodes]
    finish("voters", result, as_json, f"{text} {_listed(nodes)}".rstrip() + ".", voters=listed)
