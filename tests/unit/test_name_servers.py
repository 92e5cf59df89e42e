"""Non-blocking hostname resolution."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from socket import gaierror
from threading import Event
from typing import Any, TypeAlias

import pytest
import trio
from shardkv_node.cluster import name_servers
from shardkv_node.cluster.name_servers import NameServers

Story: TypeAlias = Callable[[NameServers, trio.MemoryReceiveChannel[Any]], Awaitable[None]]


def play(monkeypatch: pytest.MonkeyPatch, answer: Callable[[str], list[str]], story: Story) -> None:
    """Run a scenario with a fake resolver. Results and log lines arrive on a channel."""

    def resolve(name: str, port: int, **_: object) -> list[Any]:
        return [(2, 1, 6, "", (ip, port)) for ip in answer(name)]

    async def main() -> None:
        news, told = trio.open_memory_channel[Any](100)
        async with trio.open_nursery() as nursery:
            servers = NameServers(news.send_nowait, lambda level, text: news.send_nowait(text))
            nursery.start_soon(servers.run)
            await trio.testing.wait_all_tasks_blocked()
            await story(servers, told)
            nursery.cancel_scope.cancel()

    monkeypatch.setattr(name_servers, "getaddrinfo", resolve)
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
            await trio.testing.wait_all_tasks_blocked(0.01)
            servers.ask((("other", 2),))  # its result follows the first one's
            while (news := await told.receive()) != (("10.0.0.1", 2),):
                heard.append(news if isinstance(news, tuple) else news.rpartition(": ")[2])
        why = "Name or service not known"
        assert heard == [why, "label too long", (("10.0.0.1", 1),), why]

    monkeypatch.setattr(name_servers, "THREADS", 1)
    play(monkeypatch, answer, story)
