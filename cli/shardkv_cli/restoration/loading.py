"""Sends the keys of a backup to their owners, and looks them up afterwards."""

from contextlib import AsyncExitStack
from dataclasses import dataclass

from shardkv.errors import ReplyError
from shardkv.keyspace.slots import key_slot

from ..access import Access
from ..client import connect
from ..cluster.key_count import KeyCount
from ..exits import Failure
from ..render import Progress
from ..survey.reports import Survey
from ..survey.view import parse_info
from .chosen_keys import ChosenKeys, end_of
from .owners import look_up, reach_owners


@dataclass(slots=True)
class Sent:
    """How many keys were restored, and how many the cluster already had."""

    restored: int = 0
    kept: int = 0


class ChangedSnapshots(Failure):
    """The files no longer have the keys that were sent, so nothing shows that all of them were."""


async def send_keys(seen: Survey, chosen: ChosenKeys, access: Access, *, replace: bool, quiet: bool) -> Sent:
    """Send every key to its slot's owner. Raises Failure."""
    sent = Sent()
    async with reach_owners(seen, access) as servers:
        await servers.everywhere([(0, [b"CLIENT", b"CAPA", b"unlimited"])])  # A key may exceed proto-max-bulk-len.
        with Progress(quiet=quiet) as progress:
            for database, keys, requests in chosen.portions(replace=replace):
                (replies,) = await servers.send_encoded(database, keys, requests, 1)
                sent.restored += (restored := replies.count(b"OK"))
                for key, reply in zip(keys, replies, strict=True) if restored < len(keys) else ():
                    if isinstance(reply, Failure):
                        raise reply
                    if isinstance(reply, ReplyError) and reply.code != "BUSYKEY":
                        owner = servers.owners[key_slot(key)]
                        raise Failure(f"{owner} answered RESTORE with: {reply.text} ({sent.restored} keys restored)")
                sent.kept += len(keys) - restored
                progress.update("Keys sent", sent.restored + sent.kept, chosen.total)
    return sent


async def count_keys(seen: Survey, chosen: ChosenKeys, access: Access, *, quiet: bool) -> KeyCount:
    """Look up every key on its owner. Raises Failure if one is missing and has not expired."""
    count, done = KeyCount(), 0
    async with AsyncExitStack() as stack:
        servers = await stack.enter_async_context(reach_owners(seen, access))
        clients = {place: await stack.enter_async_context(connect(place, access)) for place in servers.places}
        progress = stack.enter_context(Progress(quiet=quiet))
        for database, keys, requests in chosen.portions():
            replies = await look_up(servers, database, keys)
            count.found += (found := replies.count(1))
            for key, request, reply in zip(keys, requests, replies, strict=True) if found < len(keys) else ():
                if isinstance(reply, Failure):
                    raise reply
                if reply != 1:
                    await count.expect(clients[servers.owners[key_slot(key)]], database, key, end_of(request))
            progress.update("Keys counted", done := done + len(keys), chosen.total)
        await count.finish()
        for client in clients.values():
            if parse_info(await client.text("INFO", "replication")).get("role") != "master":
                raise Failure(f"{client.address} has failed over")
    if count.found + count.expired != chosen.total:
        raise ChangedSnapshots(f"the snapshots in {chosen.folder} have changed during the restore")
    return count
