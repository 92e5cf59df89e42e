"""Runs the import of all shards, tracks its progress, saves the position and performs the cutover."""

from __future__ import annotations

import signal
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import AsyncExitStack, suppress
from dataclasses import dataclass, replace
from functools import partial
from math import inf
from pathlib import Path
from typing import Final

import trio

from ..access import Access
from ..client import Client, connect, each
from ..exits import Failure
from ..waiting import until
from .position import Part, Position, write_position
from .reading import place_in
from .shard_importer import ShardImporter
from .source import Shard, refuse_watched

LOOK_SECONDS: Final = 0.2
SAVE_SECONDS: Final = 1.0
#: The target counts as in sync while its lag is below this.
IN_STEP_SECONDS: Final = 3.0
#: How much of the write pause must remain after the last writes have arrived.
RESERVE: Final = 0.5
#: The timeout for unpausing a primary. Otherwise its pause ends by itself.
LET_GO_SECONDS: Final = 5.0


@dataclass(frozen=True, slots=True)
class ImportProgress:
    """An import's progress over all shards. ``lag``: stream bytes that the target lacks. ``age``: seconds since the
    source wrote the oldest of them, or None if unknown."""

    received: int
    size: int | None
    copied: int
    compared: int
    differed: int
    in_doubt: int
    lag: int
    age: float | None
    copying: bool
    whole: bool

    @property
    def in_step(self) -> bool:
        """Whether the target has all that the source had a moment ago."""
        return self.whole and self.age is not None and self.age < IN_STEP_SECONDS


class LagMeter:
    """Polls one primary's offset to measure the target's lag."""

    def __init__(self, shard: Shard, carrier: ShardImporter) -> None:
        self.shard = shard
        self.carrier = carrier
        self.lag = 0
        self._seen: deque[tuple[float, int]] = deque()  #: (time, the primary's offset), not yet reached
        self._met = -1.0  #: when it was last at an offset that the target has reached

    def age(self, now: float) -> float | None:
        """Seconds since the target was last in sync with the source."""
        return None if self._met < 0 else now - self._met

    def note(self, offset: int, now: float) -> None:
        """The primary is at this offset."""
        self._seen.append((now, offset))
        reached = self.carrier.offset
        while self._seen and self._seen[0][1] <= reached:
            self._met = self._seen.popleft()[0]
        self.lag = max(0, offset - reached)


class Following:
    """A running import. ``show`` is called periodically with its progress."""

    def __init__(
        self,
        carriers: Sequence[tuple[Shard, ShardImporter]],
        access: Access,
        position: Position,
        path: Path,
        show: Callable[[ImportProgress], None],
    ) -> None:
        self._gauges = [LagMeter(shard, carrier) for shard, carrier in carriers]
        self._access = access
        self.position = position
        self._path = path
        self._show = show
        self.standing: ImportProgress | None = None
        self.held = False  #: the source's writes are paused, and the target has all of them

    async def run(self, *, wait: bool, hold: float | None, in_step: Callable[[ImportProgress], None]) -> None:
        """Follow until cancelled; with ``wait``, until the target is in sync; with ``hold``, until it has the last
        writes after pausing the source for that many seconds. ``in_step`` is called once. Raises Failure."""
        self.save()  # from here on the target may have data
        async with trio.open_nursery() as nursery:
            try:
                for gauge in self._gauges:
                    nursery.start_soon(gauge.carrier.feed.run)
                    nursery.start_soon(gauge.carrier.run)
                    nursery.start_soon(self._measure, gauge)
                nursery.start_soon(self._save_on)
                nursery.start_soon(self._stop_on_signal, nursery.cancel_scope)
                standing = await self._until(lambda seen: seen.in_step)
                self.position = replace(self.position, followed=True)
                for gauge in self._gauges:
                    gauge.carrier.guarded = True
                in_step(standing)
                if hold is not None:
                    await self._hold(hold)
                elif not wait:
                    await self._until(lambda _: False)
                nursery.cancel_scope.cancel()
            finally:
                self.save()

    async def _stop_on_signal(self, scope: trio.CancelScope) -> None:
        """Stop gracefully on a signal, so that the position is saved."""
        with trio.open_signal_receiver(signal.SIGINT, signal.SIGTERM) as signals:
            async for _ in signals:
                scope.cancel()

    # ---- the position

    async def _save_on(self) -> None:
        while True:
            await trio.sleep(SAVE_SECONDS)
            self.save()

    def save(self) -> None:
        """Save the position. Raises Failure."""
        parts = []
        for gauge in self._gauges:
            place, carrier = gauge.carrier.place, gauge.carrier
            if place is not None and carrier.feed.history:
                parts.append(Part(gauge.shard.slots, carrier.feed.history, *place))
        self.position = replace(self.position, parts=tuple(parts))
        write_position(self._path, self.position)

    # ---- progress

    async def _until(self, holds: Callable[[ImportProgress], bool]) -> ImportProgress:
        """Poll until a condition holds."""
        while True:
            self.standing = standing = self._sum()
            self._show(standing)
            if holds(standing):
                return standing
            await trio.sleep(LOOK_SECONDS)

    async def _measure(self, gauge: LagMeter) -> None:
        """Poll a primary's offset, following address changes."""
        feed = gauge.carrier.feed
        while True:
            address = feed.address
            if address is not None:
                with suppress(Failure):  # it is asked again later
                    async with connect(address, self._access) as client:
                        while feed.address == address:
                            _, offset = place_in(await client.ask("INFO", "replication"), address)
                            gauge.note(offset, trio.current_time())
                            await trio.sleep(LOOK_SECONDS)
            await trio.sleep(LOOK_SECONDS)

    def _sum(self) -> ImportProgress:
        carriers = [gauge.carrier for gauge in self._gauges]
        now = trio.current_time()
        ages = [gauge.age(now) for gauge in self._gauges]
        sizes = [carrier.feed.size for carrier in carriers]
        return ImportProgress(
            received=sum(carrier.feed.read for carrier in carriers),
            size=None if None in sizes else sum(size or 0 for size in sizes),
            copied=sum(carrier.copied for carrier in carriers),
            compared=sum(carrier.compared for carrier in carriers),
            differed=sum(carrier.differed for carrier in carriers),
            in_doubt=sum(carrier.in_doubt for carrier in carriers),
            lag=sum(gauge.lag for gauge in self._gauges),
            age=None if None in ages else max(age or 0.0 for age in ages),
            copying=any(carrier.copying for carrier in carriers),
            whole=all(carrier.whole for carrier in carriers),
        )

    # ---- the cutover

    async def _hold(self, seconds: float) -> None:
        """Pause the source's writes and wait for the last ones. On Failure the pause is lifted."""
        async with AsyncExitStack() as stack:
            clients = []
            for gauge in self._gauges:
                address = gauge.carrier.feed.address
                assert address is not None
                clients.append(await stack.enter_async_context(connect(address, self._access)))
            try:
                with trio.fail_after(max(seconds - RESERVE, seconds / 2)):
                    for client in clients:
                        if "role:slave" in await client.text("INFO", "replication"):
                            raise Failure(f"{client.address} is a replica: writes can only be paused on its primary")
                        await refuse_watched(client)
                    for client in clients:
                        await client.ask("CLIENT", "PAUSE", int(seconds * 1000), "WRITE")
                    for gauge, client in zip(self._gauges, clients, strict=True):
                        _, last = place_in(await client.ask("INFO", "replication"), client.address)
                        await until("the last writes have arrived", partial(gauge.carrier.has, last), inf)
                self.held = True
            except (trio.TooSlowError, Failure) as error:
                reason = error.message if isinstance(error, Failure) else "the last writes took too long to arrive"
                raise Failure(f"{reason}; writes on the source have resumed, and no cutover took place") from None
            finally:
                if not self.held:
                    await _unpause(clients)


async def _unpause(clients: Sequence[Client]) -> None:
    """Unpause the source's writes, even during cancellation."""
    with trio.CancelScope(shield=True, deadline=trio.current_time() + LET_GO_SECONDS):
        await each(clients, lambda client: client.call("CLIENT", "UNPAUSE"))
