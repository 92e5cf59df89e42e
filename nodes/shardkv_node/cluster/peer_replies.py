"""Reads the replies of another node, on a connection to its client port."""

from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    from hiredis import Reader

    from ..clients.tls import Stream

RECEIVE_SIZE: Final = 65536


async def read_reply(stream: Stream, reader: Reader, peer: str) -> Any:
    """Return the next reply, and an error reply as a value. ``peer`` names the other side in the OSError for a closed
    connection. Also raises trio's errors and the reader's."""
    while (reply := reader.gets()) is False:
        if not (data := await stream.receive_some(RECEIVE_SIZE)):
            raise OSError(f"closed by the {peer}")
        reader.feed(bytes(data))
    return reply
