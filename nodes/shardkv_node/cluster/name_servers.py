"""Looks up the seeds and the host names of missing nodes, for the cluster machine's search."""

from collections.abc import Callable
from functools import partial

import trio

from ..process.resolver import resolver
from ..process.tasks import start_task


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
        self._nursery: trio.Nursery | None = None

    def start(self, nursery: trio.Nursery) -> None:
        """Begin to serve."""
        self._nursery = nursery

    def ask(self, hosts: tuple[tuple[str, int], ...]) -> None:
        """Resolve these hosts, except those already being resolved."""
        for host in hosts:
            if host not in self._asking and self._nursery is not None:
                self._asking.add(host)
                start_task(
                    self._nursery, "Looking up a seed", self._ask, host, afterwards=partial(self._asking.discard, host)
                )

    async def _ask(self, host: tuple[str, int]) -> None:
        name, port = host
        try:
            addresses = await resolver.look_up(name)
        except OSError as error:
            self._warn(name, error.strerror or str(error))
            return
        self._unknown.pop(name, None)
        self._on_resolved(tuple((address, port) for address in addresses))

    def _warn(self, name: str, reason: str) -> None:
        if self._unknown.get(name) != reason:
            self._unknown[name] = reason
            self._log("notice", f"No address for {name} (a seed or cluster node), trying again: {reason}")
