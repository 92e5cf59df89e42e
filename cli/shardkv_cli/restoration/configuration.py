"""Makes the options and users of a backup the cluster's, as ``shardkv-admin config`` would.

The options come before the keys, which may need their ``maxmemory`` or their databases. The users come last, because
they may end the tool's own password or rights.
"""

from itertools import chain

from shardkv.utf8 import to_bytes

from ..access import Access
from ..address import Address
from ..client import Refused, connect
from ..exits import Failure, Unchanged
from ..files.backup_configuration import SavedConfiguration
from ..shell_commands import quote
from ..survey.asking import read_options
from ..survey.configuration import shared_of


def described(saved: SavedConfiguration) -> list[str]:
    """A line for each change, without the users' rules."""
    return [
        *(f"set option {name} {quote(value)}" for name, value in saved.options.items()),
        *(f"set user {name}" for name in saved.users),
        *(f"delete user {name}" for name in saved.deleted_users),
    ]


async def refuse_unfitting(address: Address, saved: SavedConfiguration, access: Access) -> None:
    """Raises Failure if the cluster cannot take them, or this user may not change them."""
    async with connect(address, access) as client:
        if await shared_of(client) is None:
            raise Unchanged(
                f"--config needs CLUSTER SHARED: {address} is no node of shardkv, or this user lacks rights"
            )
        await client.require("CLUSTER SHARE")
        if saved.options:
            await client.require("CONFIG GET", "maxmemory")
            await client.require("CONFIG SET", "maxmemory", 0)
        if saved.users:
            await client.require("ACL SETUSER", "default")
        if saved.deleted_users:
            await client.require("ACL DELUSER", "default")
        if unknown := sorted(saved.options.keys() - await read_options(client, *saved.options)):
            raise Unchanged(f"{address} does not know these options of the backup: {', '.join(unknown)}")


async def set_options(address: Address, saved: SavedConfiguration, access: Access) -> None:
    """Set all options or none. Raises Failure."""
    options = dict(saved.options)
    async with connect(address, access) as client:
        own = await read_options(client, "cluster-databases")
        if own and int(options.get("cluster-databases", 0)) < int(own["cluster-databases"]):
            options.pop("cluster-databases", None)  # A running node can only raise it.
        if options:
            await client.ask("CLUSTER", "SHARE")
            await client.ask("CONFIG", "SET", *map(to_bytes, chain(*options.items())))


async def set_users(address: Address, saved: SavedConfiguration, access: Access) -> None:
    """Create, replace and delete the users, and the tool's own one last. Raises Failure."""
    requests = {name: ["SETUSER", name, "reset", *rules.split(" ")] for name, rules in saved.users.items()}
    requests |= {name: ["DELUSER", name] for name in saved.deleted_users}
    if not requests:
        return
    own, refusals = access.user or "default", []
    try:
        async with connect(address, access) as client:
            await client.ask("CLUSTER", "SHARE")
            for name in sorted(requests, key=lambda name: name == own):
                verb, *words = requests[name]
                try:
                    await client.ask("ACL", verb, *map(to_bytes, words))
                except Refused as refused:
                    refusals.append(f"{name} ({refused.reply.text})")
    except Failure as failure:
        raise Failure(f"the keys are restored, but not all users: {failure.message}") from None
    if refusals:
        raise Failure(f"the keys are restored, but {address} has refused these users: {', '.join(refusals)}")
