"""Non-blocking hostname resolution."""

from collections.abc import Awaitable, Callable
from itertools import count
from socket import gaierror
from threading import Event
from typing import Any

import pytest
import trio
from shardkv_node.cluster import name_servers
from shardkv_node.cluster.name_servers import NameServers
from shardkv_node.process.resolver import CURRENT_SECONDS, Resolver

type Story = Callable[[NameServers, trio.MemoryReceiveChannel[Any]], Awaitable[None]]


def play(monkeypatch: pytest.MonkeyPatch, answer: Callable[[str], list[str]], story: Story) -> None:
    """Run a scenario with a fake resolver. Results and log lines arrive on a channel."""

    def resolve(name: str, port: int, **_: object) -> list[Any]:
        return [(2, 1, 6, "", (ip, port)) for ip in answer(name)]

    async def main() -> None:
        news, told = trio.open_memory_channel[Any](100)
        async with trio.open_nursery() as nursery:
            servers = NameServers(news.send_nowait, lambda level, text: news.send_nowait(text))
            servers.start(nursery)
            await story(servers, told)
            nursery.cancel_scope.cancel()

    monkeypatch.setattr("socket.getaddrinfo", resolve)
    monkeypatch.setattr(name_servers, "resolver", Resolver(clock=count(step=CURRENT_SECONDS).__next__))
    trio.run(main)


def test_a_slow_lookup_blocks_nothing_else(monkeypatch: pytest.MonkeyPatch) -> None:
    """One lookup never returns. The other is still reported, and shutdown does not hang."""
    asked, never = Event(), Event()
    questions: list[str] = []

    def answer(name: str) -> list[str]:
        questions.append(name)
        if name == "slow":
            asked.set()
            never.wait(30)
        asked.wait(30)
        return ["10.0.0.1", "10.0.0.1", "10.0.0.2"]

    async def story(servers: NameServers, told: trio.MemoryReceiveChannel[Any]) -> None:
        for _ in range(3):
            servers.ask((("slow", 1), ("quick", 2)))
            assert await told.receive() == (("10.0.0.1", 2), ("10.0.0.2", 2))

    play(monkeypatch, answer, story)
    never.set()
    assert questions.count("slow") == 1  # not repeated while it is pending


def test_an_unknown_name_is_logged_once(monkeypatch: pytest.MonkeyPatch) -> None:
    unknown = gaierror(-2, "Name or service not known")
    faults: list[Exception | None] = [unknown, unknown, UnicodeError("label too long"), None, unknown]

    def answer(name: str) -> list[str]:
        fault = faults.pop(0) if name == "kv" else None
        if fault is not None:
            raise fault
        return ["10.0.0.1"]

    async def story(servers: NameServers, told: trio.MemoryReceiveChannel[Any]) -> None:
        heard = []
        while faults:
            servers.ask((("kv", 1),))
            while servers._asking:  # noqa: ASYNC110 - a lookup that repeats an error reports nothing
                await trio.sleep(0.001)
        while told.statistics().current_buffer_used:
            news = told.receive_nowait()
            heard.append(news if isinstance(news, tuple) else news.rpartition(": ")[2])
        why = "Name or service not known"
        assert heard == [why, "not a valid address or host name", (("10.0.0.1", 1),), why]

    play(monkeypatch, answer, story)
