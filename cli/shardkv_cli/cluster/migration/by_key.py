"""The steps that move a slot key by key, as redis-cli does.

The slot is set to importing on the target and to migrating on the source, MIGRATE moves its keys in batches, and then
the target, the source and the other primaries are told the new owner. The slot is served at every step. An interruption
leaves an open slot, which ``fix`` finishes.
"""

from collections.abc import Sequence

from shardkv.errors import ReplyError

from ...access import Access
from ...address import Address
from ...client import Client
from ...exits import Failure
from ...server_texts import Error, says

BATCH = 100
#: The timeout of one MIGRATE, in milliseconds.
MIGRATE_TIMEOUT_MS = 60_000


async def open_slot(client: Client, slot: int, way: str, other: str) -> None:
    """Set a slot to IMPORTING from, or to MIGRATING to, the node with the id ``other``. Raises Failure."""
    reply = await client.call("CLUSTER", "SETSLOT", slot, way, other)
    if isinstance(reply, ReplyError) and not says(reply, Error.OWNS_SLOT):
        raise Failure(f"{client.address} answered CLUSTER SETSLOT with: {reply.text}")


async def migrate_keys(
    source: Client, target: Address, slot: int, database: int, access: Access, batch: int, *, replace: bool
) -> int:
    """Move a slot's keys of the database that ``source`` has selected, and return their number. Raises Failure.

    ``replace``: a key that exists on ``target`` is an old copy from an interrupted run. Otherwise it is the newer one,
    and the copy on ``source`` is deleted.
    """
    options = ["REPLACE"] if replace else []
    if access.password is not None:
        options += ["AUTH2", access.user, access.password] if access.user else ["AUTH", access.password]
    moved = 0
    while True:
        keys = await source.ask("CLUSTER", "GETKEYSINSLOT", slot, batch if replace else 1)
        if not isinstance(keys, list) or not keys:
            return moved
        names = [key for key in keys if isinstance(key, bytes)]
        reply = await source.call(
            "MIGRATE", target.host, target.port, "", database, MIGRATE_TIMEOUT_MS, *options, "KEYS", *names
        )
        if isinstance(reply, ReplyError):
            if replace or not says(reply, Error.TARGET_HAS_KEY):
                raise Failure(f"{source.address} answered MIGRATE with: {reply.text}")
            await source.ask("ASKING")
            await source.ask("DEL", *names)
        moved += len(names)


async def announce_owner(slot: int, owner: str, first: Sequence[Client], others: Sequence[Client]) -> None:
    """Tell primaries the id of a slot's owner. Raises Failure if one of the ``first`` refuses."""
    for client in [*first, *(client for client in others if client not in first)]:
        reply = await client.call("CLUSTER", "SETSLOT", slot, "NODE", owner)
        if isinstance(reply, ReplyError) and client in first and not says(reply, Error.NOT_A_PRIMARY):
            raise Failure(f"{client.address} answered CLUSTER SETSLOT with: {reply.text}")
