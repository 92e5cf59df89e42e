"""The connections of ``restore`` to the owners of the keys."""

from collections.abc import AsyncIterator
from contextlib import aclosing, asynccontextmanager
from typing import Any, Final

from ..access import Access
from ..live.servers import Servers
from ..survey.reports import Survey

_EXISTS: Final = b"*2\r\n$6\r\nEXISTS\r\n$%d\r\n%b\r\n"


@asynccontextmanager
async def reach_owners(seen: Survey, access: Access) -> AsyncIterator[Servers]:
    """The primaries of a cluster, for the block."""
    async with aclosing(Servers(seen.asked, access, clustered=True, places=[])) as servers:
        servers.learn(seen)
        yield servers


async def look_up(servers: Servers, database: int, keys: list[bytes]) -> list[Any]:
    """The reply to EXISTS for each key. It may be an error, or the Failure of a connection."""
    (replies,) = await servers.send_encoded(database, keys, [_EXISTS % (len(key), key) for key in keys], 1)
    return replies
