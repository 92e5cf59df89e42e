"""Leader election among keepers: the oldest acts, and the others stand by to take over."""

from contextlib import AsyncExitStack
from typing import Final

from ..access import Access
from ..address import Address
from ..client import Client, connect
from ..exits import Failure
from ..survey.reports import Survey

#: The client name of keepers' connections.
NAME: Final = "shardkv-keeper"


class KeeperElection:
    """One keeper's candidacy: a connection to the node with the smallest id. A context manager."""

    def __init__(self, access: Access) -> None:
        self._access = access
        self._stack = AsyncExitStack()
        self._client: Client | None = None

    async def __aenter__(self) -> KeeperElection:
        return self

    async def __aexit__(self, *exc: object) -> None:
        await self._stack.aclose()

    async def is_ours(self, seen: Survey) -> bool:
        """Whether this keeper is the oldest. Raises Failure."""
        place = min((node.line.id, node.address) for node in seen.nodes if node.failure is None)[1]
        try:
            client = await self._connected(place)
            own = await client.number("CLIENT", "ID")
            text = await client.text("CLIENT", "LIST")
        except Failure:
            await self._leave()  # reconnect at the next check
            raise
        return min(keepers_in(text), default=own) == own

    async def _connected(self, place: Address) -> Client:
        if self._client is None or self._client.address != place:
            await self._leave()
            self._client = await self._stack.enter_async_context(connect(place, self._access))
            await self._client.ask("CLIENT", "SETNAME", NAME)
        return self._client

    async def _leave(self) -> None:
        await self._stack.aclose()
        self._client = None


def keepers_in(clients: str) -> list[int]:
    """The ids of the keepers in a CLIENT LIST. They rise with time."""
    found = []
    for line in clients.splitlines():
        fields = dict(word.split("=", 1) for word in line.split(" ") if "=" in word)
        if fields.get("name") == NAME:
            found.append(int(fields["id"]))
    return found
