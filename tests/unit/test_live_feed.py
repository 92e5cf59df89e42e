"""A primary's snapshot and stream as a live import gets them, from a server of a few lines."""

from collections.abc import Awaitable, Callable

import pytest
import trio
from shardkv_cli.access import Access
from shardkv_cli.address import Address
from shardkv_cli.live import feed
from shardkv_cli.live.feed import Feed

from shardkv.resp.parser import RequestParser

HISTORY = "1" * 40
SNAPSHOT = b"REDIS0011" + bytes(91)


class Primary:
    """Sends all replicas their snapshot by ``send``."""

    def __init__(self, send: Callable[[trio.SocketStream], Awaitable[None]]) -> None:
        self.port = 0
        self._send = send

    async def run(self, *, task_status: trio.TaskStatus[None]) -> None:
        (listener,) = await trio.open_tcp_listeners(0, host="127.0.0.1")
        self.port = listener.socket.getsockname()[1]
        await trio.serve_listeners(self._serve, [listener], task_status=task_status)  # type: ignore[arg-type]  # its listeners

    async def _serve(self, stream: trio.SocketStream) -> None:
        parser = RequestParser()
        async with stream:
            async for data in stream:
                for words in parser.feed(bytes(data)):
                    if words[0] == b"PSYNC":
                        await stream.send_all(f"+FULLRESYNC {HISTORY} 7\r\n${len(SNAPSHOT)}\r\n".encode())
                        await self._send(stream)
                        return
                    await stream.send_all(b"+PONG\r\n" if words[0] == b"PING" else b"+OK\r\n")


def test_a_snapshot_that_breaks_off_after_a_long_time_is_asked_for_again(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(feed, "PATIENCE", 1.5)
    begun = []

    async def send(stream: trio.SocketStream) -> None:
        begun.append(stream)
        await stream.send_all(SNAPSHOT[:50])
        if len(begun) == 1:
            await trio.sleep(2)
            return
        await stream.send_all(SNAPSHOT[50:])
        await trio.sleep_forever()

    async def follow() -> bytes:
        primary = Primary(send)

        async def find() -> Address:
            return Address("127.0.0.1", primary.port)

        async with trio.open_nursery() as nursery:
            await nursery.start(primary.run)
            follower = Feed(find, Access(), None)
            nursery.start_soon(follower.run)
            with trio.fail_after(10):
                while (snapshot := follower.take_snapshot()) is None:
                    await follower.more(1)
            assert (snapshot.history, snapshot.offset) == (HISTORY, 7)
            nursery.cancel_scope.cancel()
            with snapshot.file as file:
                file.seek(0)
                return file.read()
        raise AssertionError

    assert trio.run(follow) == SNAPSHOT
