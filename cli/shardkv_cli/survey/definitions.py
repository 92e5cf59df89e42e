"""Compares the search definitions and functions of all shards, for ``check`` and ``fix``."""

from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Final

import trio

from shardkv.cluster.shared.definitions import UNKNOWN, Definitions, Entries, changes, reconciled
from shardkv.errors import ReplyError
from shardkv.values.corruption import Malformed

from ..access import Access
from ..address import Address
from ..client import all_or_first_failure, connect, each
from ..exits import Failure
from .reports import Survey

#: A difference is read again after this time, since a change may be on its way to the other shards.
_CONFIRM_SECONDS: Final = 0.3


@dataclass(frozen=True, slots=True)
class Comparison:
    """The definitions of the primaries with slots."""

    shards: dict[Address, Definitions] = field(default_factory=dict)
    denied: dict[Address, str] = field(default_factory=dict)  #: the error of each that does not show them to this user
    silent: list[Address] = field(default_factory=list)  #: all that have not told them

    def changes(self) -> dict[Address, Entries]:
        """What each shard has to take over."""
        wanted = reconciled(list(self.shards.values()))
        return {address: changes(shard.entries, wanted) for address, shard in self.shards.items()}

    def differences(self) -> Iterator[tuple[Address, str]]:
        """Each definition of a shard that is not the cluster's, in words."""
        for address, wanted in self.changes().items():
            for (kind, name), entry in wanted.items():
                own = self.shards[address].entries.get((kind, name), UNKNOWN).requests
                what = f"{kind} {name[:64].decode(errors='backslashreplace')!r}"
                if entry.requests and not own:
                    yield address, f"{address} lacks the {what}"
                elif own and not entry.requests:
                    yield address, f"{address} still has the {what}, which was dropped"
                elif own != entry.requests:
                    yield address, f"{address} has an outdated version of the {what}"


async def compare(seen: Survey, access: Access) -> Comparison:
    """Read the definitions of all shards."""
    found = await _read(seen, access)
    if any(found.differences()):
        await trio.sleep(_CONFIRM_SECONDS)
        found = await _read(seen, access)
    return found


async def _read(seen: Survey, access: Access) -> Comparison:
    async def ask(address: Address) -> object:
        async with connect(address, access) as client:
            return await client.call("_DEFINITIONS")

    owners = [node for node in seen.nodes if (node.own or node.line).slots]
    found = Comparison(silent=[node.address for node in owners if node.failure is not None])
    addresses = [node.address for node in owners if node.failure is None and len(owners) > 1]
    for address, reply in zip(addresses, await each(addresses, ask), strict=True):
        if isinstance(reply, bytes):
            try:
                found.shards[address] = Definitions.unpack(reply)
            except Malformed as malformed:
                raise Failure(f"{address} sent {malformed}") from None
        else:
            found.silent.append(address)
            if isinstance(reply, ReplyError) and reply.code == "NOPERM":
                found.denied[address] = reply.text
    return found


async def repair(seen: Survey, access: Access) -> None:
    """Give every shard the cluster's definitions, as they are now. Raises Failure."""
    found = await _read(seen, access)
    if found.silent:
        raise Failure(
            "search definitions and functions were not fixed: the latest may be those of "
            f"{', '.join(map(str, found.silent))}, which must be reachable, upgraded, and show them to this user"
        )
    wanted = {address: entries for address, entries in found.changes().items() if entries}

    async def send(address: Address) -> None:
        async with connect(address, access) as client:
            reply = await client.call("_SETDEFINITIONS", Definitions(wanted[address]).packed())
        if isinstance(reply, ReplyError):
            raise Failure(f"{address} rejected the cluster's definitions: {reply.text}")

    all_or_first_failure(await each(list(wanted), send))
