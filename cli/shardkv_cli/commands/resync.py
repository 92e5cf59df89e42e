"""``shardkv-admin resync``: replaces a replica's data with its primary's."""

import click

from ..access import Access
from ..address import Address, address_word
from ..client import connect
from ..cluster.change_options import changing_options, data_loss_option, find, look, protect_copy, protect_copy_now
from ..confirmation import confirmed
from ..exits import Unchanged, run
from ..render import errors_as_json, finish


@click.command("resync")
@click.argument("address", type=address_word, metavar="HOST:PORT")
@data_loss_option
@changing_options
def resync(
    address: Address, yes: bool, dry_run: bool, access: Access, as_json: bool, allow_data_loss: bool = False
) -> None:
    """Give the replica at HOST:PORT a full sync, for example because check has found that its data differ.

    Whatever only the replica has is lost. It cannot take over until the sync has finished, which status shows.
    """

    async def order() -> None:
        async with connect(replica.address, access) as client:
            await client.ask("CLUSTER", "RESYNC")

    with errors_as_json(as_json, command="resync", result="failed"):
        seen = run(lambda: look(address, access, sound=False))
        replica = find(seen, str(address))
        if replica.line.is_primary:
            raise Unchanged(f"{replica.address} is a primary: name a replica")
        protect_copy(seen, replica, allow_data_loss=allow_data_loss)
        line = f"{replica.address} replaces its data with those of its primary"
        if dry_run:
            finish("resync", "planned", as_json, f"Planned: {line}.", node=replica.line.id)
            return
        confirmed(f"{line}, and loses whatever only it has: continue?", yes=yes)
        run(lambda: protect_copy_now(address, replica, access, allow_data_loss=allow_data_loss))
        run(order)
    finish("resync", "started", as_json, f"Started: {line}.", node=replica.line.id)
