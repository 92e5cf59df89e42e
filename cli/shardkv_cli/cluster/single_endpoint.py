"""``--single-endpoint``: the options with which every node of a cluster behaves like one standalone server."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import click

from shardkv.errors import ReplyError

from ..access import Access
from ..address import Address
from ..client import all_or_first_failure, connect, each

SINGLE_ENDPOINT: Final = {"cluster-proxy": "yes", "cluster-proxy-cross-slot": "yes", "cluster-databases": "16"}

single_endpoint_option = click.option(
    "--single-endpoint",
    is_flag=True,
    help="Let clients without cluster support use any node as one server, with 16 databases and Sentinel discovery.",
)


def with_single_endpoint(options: Sequence[str]) -> tuple[str, ...]:
    """A node's command line with those of the options that it does not give itself."""
    given = {word.lower().partition(" ")[0] for word in options}
    added = ((f"--{name}", value) for name, value in SINGLE_ENDPOINT.items() if f"--{name}" not in given)
    return (*options, *(word for pair in added for word in pair))


async def make_single_endpoint(addresses: Sequence[Address], access: Access) -> list[str]:
    """Set the options on running nodes, and save them. Returns warnings. Raises Failure."""

    async def configure(address: Address) -> bool:
        async with connect(address, access) as client:
            options = dict(SINGLE_ENDPOINT)
            match await client.ask("CONFIG", "GET", "cluster-databases"):
                case [_, bytes(count)] if int(count) > 1:
                    del options["cluster-databases"]
            await client.ask("CONFIG", "SET", *(word for pair in options.items() for word in pair))
            return not isinstance(await client.call("CONFIG", "REWRITE"), ReplyError)

    saved = all_or_first_failure(await each(addresses, configure))
    unsaved = ", ".join(str(address) for address, is_saved in zip(addresses, saved, strict=True) if not is_saved)
    words = " ".join(with_single_endpoint(()))
    return [f"Warning: {unsaved} cannot save options to a file. Restart them only with {words}"] if unsaved else []
