"""Resolves hostnames, each in its own thread, so that a slow name server blocks nothing.

Nothing is cached: names are resolved precisely because addresses have changed.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from socket import SOCK_STREAM, getaddrinfo
from typing import Final

import trio

from ..process.tasks import start_task

THREADS: Final = 16
"""Concurrent lookups. The system resolver times out after a few seconds."""


class NameServers:
    """Implements ``shardkv.cluster.effects.Resolve``."""

    def __init__(
        self, on_resolved: Callable[[tuple[tuple[str, int], ...]], object], log: Callable[[str, str], None]
    ) -> None:
        """``on_resolved`` receives the result for each host."""
        self._on_resolved = on_resolved
        self._log = log
        self._unknown: dict[str, str] = {}  #: unresolved names, with the reason last logged
        self._asking: set[tuple[str, int]] = set()
        self._limit = trio.CapacityLimiter(THREADS)
        self._nursery: trio.Nursery | None = None

    async def run(self) -> None:
        """Run until cancelled. Threads that are still waiting are abandoned."""
        async with trio.open_nursery() as self._nursery:
            await trio.sleep_forever()

    def ask(self, hosts: tuple[tuple[str, int], ...]) -> None:
        """Resolve these hosts, except those already being resolved."""
        for host in hosts:
            if host not in self._asking and self._nursery is not None:
                self._asking.add(host)
                start_task(
                    self._nursery, "Looking up a name", self._ask, host, afterwards=partial(self._asking.discard, host)
                )

    async def _ask(self, host: tuple[str, int]) -> None:
        name, port = host
        try:
            found = await trio.to_thread.run_sync(
                lambda: getaddrinfo(name, port, type=SOCK_STREAM), abandon_on_cancel=True, limiter=self._limit
            )
        except (OSError, UnicodeError, RuntimeError) as error:  # unknown name, invalid name, out of threads
            self._warn(name, getattr(error, "strerror", None) or str(error))
            return
        finally:
            self._asking.discard(host)
        self._unknown.pop(name, None)
        self._on_resolved(tuple(dict.fromkeys((str(where[0]), port) for *_, where in found)))

    def _warn(self, name: str, reason: str) -> None:
        if self._unknown.get(name) != reason:
            self._unknown[name] = reason
            self._log("notice", f"No address for {name} (a seed or cluster node), trying again: {reason}")
