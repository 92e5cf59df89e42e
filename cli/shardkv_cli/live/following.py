"""Runs the import of all shards, tracks its progress, saves the position and performs the cutover."""

import signal
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from math import inf
from pathlib import Path
from typing import Final

import trio

from ..access import Access
from ..address import Address
from ..client import connect
from ..exits import Failure, first_of
from ..render import show
from ..waiting import until
from .library_comparison import match_functions
from .pausing import pausing
from .position import Part, Position, write_position
from .reading import place_in
from .shard_importer import ShardImporter
from .source import Shard

LOOK_SECONDS: Final = 0.2
SAVE_SECONDS: Final = 1.0
#: The target counts as in sync while its lag is below this.
IN_STEP_SECONDS: Final = 3.0
#: How much of the write pause must remain after the last writes have arrived.
RESERVE: Final = 0.5
#: The pause begins when a round of comparisons has taken less than this, or when the rounds no longer get shorter.
SHORT_ROUND_SECONDS: Final = 0.25
#: How long the last comparison may take after Ctrl-C.
STOP_SECONDS: Final = 30.0
#: How long a run that ends waits for the answers to its last changes.
WIND_DOWN_SECONDS: Final = 5.0
#: How long the pause may take when a signal asks a running import for the cutover.
SIGNALLED_HOLD_SECONDS: Final = 60.0
#: For so long after a signal's comparison of all keys, a further signal does not repeat it.
COMPARISON_HOLDS_SECONDS: Final = 600.0
POLL_SECONDS: Final = 0.01
_NO_CUTOVER: Final = "writes on the source have resumed, and no cutover took place"


@dataclass(frozen=True, slots=True)
class ImportProgress:
    """An import's progress over all shards. ``lag``: stream bytes that the target lacks. ``age``: seconds since the
    source wrote the oldest of them, or infinity if unknown."""

    received: int
    size: int | None
    copied: int
    compared: int
    differed: int
    in_doubt: int
    lag: int
    age: float
    copying: bool
    whole: bool

    @property
    def in_step(self) -> bool:
        """Whether the target has all that the source had a moment ago."""
        return self.whole and self.age < IN_STEP_SECONDS


class LagMeter:
    """Polls one primary's offset to measure the target's lag."""

    def __init__(self, shard: Shard, importer: ShardImporter) -> None:
        self.shard = shard
        self.importer = importer
        self.lag = 0
        self._seen: deque[tuple[float, int]] = deque()  #: (time, the primary's offset), not yet reached
        self._met = -inf  #: when it was last at an offset that the target has reached

    def age(self, now: float) -> float:
        """Seconds since the target was last in sync with the source."""
        return now - self._met

    def note(self, offset: int, now: float) -> None:
        """The primary is at this offset."""
        self._seen.append((now, offset))
        reached = self.importer.offset
        while self._seen and self._seen[0][1] <= reached:
            self._met = self._seen.popleft()[0]
        self.lag = max(0, offset - reached)


class Following:
    """A running import. ``show`` is called periodically with its progress. ``rehearses``: a cutover frees the source
    again."""

    def __init__(
        self,
        importers: Sequence[tuple[Shard, ShardImporter]],
        access: Access,
        position: Position,
        path: Path,
        show: Callable[[ImportProgress], None],
        *,
        rehearses: bool,
    ) -> None:
        self._meters = [LagMeter(shard, importer) for shard, importer in importers]
        self._permit = importers[0][1].permit
        self._access = access
        self.position = position
        self._path = path
        self._show = show
        self._rehearses = rehearses
        self.standing = self._sum()
        self.held = False  #: the target has had all writes of the paused source
        self.paused_for = 0.0  #: the seconds that this took
        self.closed: list[Address] = []  #: the nodes of the source that stay paused
        self.verified = False  #: the run has ended with a comparison that found nothing
        self.warnings: list[str] = []
        self._following = False  #: a signal is the regular end of the run
        self._is_asked = False  #: a signal has asked for the cutover
        self.hold: float | None = None  #: how many seconds of pause the cutover that has begun may take

    async def run(self, *, wait: bool, hold: float | None, in_step: Callable[[ImportProgress], None]) -> None:
        """Follow until a signal; with ``wait``, until the target is in sync; with ``hold``, until it has the last
        writes, within a pause of that many seconds. ``in_step`` is called once. Raises Failure."""
        for meter in self._meters:
            meter.importer.before_writing = self.save
        try:
            await self._follow(wait=wait, hold=hold, in_step=in_step)
        except BaseExceptionGroup as group:
            # Any task may be the first to notice why the cutover cannot take place.
            failure = first_of(group, KeyboardInterrupt) or first_of(group, Failure)
            if isinstance(failure, Failure) and self.hold is not None and not self.held:
                raise Failure(f"{failure.message}; {_NO_CUTOVER}") from None
            raise

    async def _follow(self, *, wait: bool, hold: float | None, in_step: Callable[[ImportProgress], None]) -> None:
        async with trio.open_nursery() as nursery:
            try:
                for meter in self._meters:
                    nursery.start_soon(meter.importer.feed.run)
                    nursery.start_soon(meter.importer.run)
                    nursery.start_soon(self._measure, meter)
                nursery.start_soon(self._save_on)
                with trio.CancelScope() as work:
                    nursery.start_soon(self._obey_signals, work)
                    await self._work(wait=wait, hold=hold, in_step=in_step)
            finally:
                try:
                    await self._wind_down()
                finally:
                    self.save()
            nursery.cancel_scope.cancel()

    async def _work(self, *, wait: bool, hold: float | None, in_step: Callable[[ImportProgress], None]) -> None:
        seen = await self._until(lambda seen: seen.in_step)
        self._permit.imported.shrink()  # A copy has recorded each key twice.
        self._following = hold is None and not wait
        in_step(seen)
        if hold is not None:
            await self._hold(hold)
        elif wait:
            await self._verify()
        else:
            await self._follow_until_signal()

    async def _follow_until_signal(self) -> None:
        """A cutover first compares all keys again, because a client may have changed the target meanwhile. If it then
        fails, the import goes on, and an attempt soon afterwards skips that comparison."""
        compared_at = -inf
        while True:
            await self._until(lambda _: self._is_asked or not self._following)
            if not self._following:
                break
            self._following = self._is_asked = False
            if trio.current_time() > compared_at + COMPARISON_HOLDS_SECONDS:
                show("Comparing all keys before the cutover.", err=True)
                for meter in self._meters:
                    meter.importer.replay.target.distrusted = True
                await self._compare_changes()
                compared_at = trio.current_time()
            try:
                await self._hold(SIGNALLED_HOLD_SECONDS)
            except Failure as failure:
                self._following, self.hold, self.verified, self.warnings = True, None, False, []
                show(f"Warning: {failure.message}; {_NO_CUTOVER}. The import goes on.", err=True)
            else:
                return
        with trio.move_on_after(STOP_SECONDS):
            await self._verify()

    async def _wind_down(self) -> None:
        """Let the changes in flight finish. Otherwise the next run would take any value of their keys for its own."""
        with trio.move_on_after(WIND_DOWN_SECONDS):
            while [each for each in self._meters if not each.importer.wind_down()]:  # noqa: ASYNC110  # no event
                await trio.sleep(POLL_SECONDS)

    def _note_caught_up(self) -> None:
        """From now on, clients may be using the target."""
        self._permit.caught_up, self._permit.has_restarted = True, False
        self._permit.imported.drop_unseen()

    async def _obey_signals(self, scope: trio.CancelScope) -> None:
        """Stop gracefully on a signal, so that the position is saved. A second signal skips the last comparison.
        SIGUSR1 asks for the cutover."""
        signal.signal(signal.SIGUSR1, signal.SIG_IGN)  # That holds again afterwards, so a late one kills nothing.
        with trio.open_signal_receiver(signal.SIGINT, signal.SIGTERM, signal.SIGUSR1) as signals:
            async for number in signals:
                if number != signal.SIGUSR1:
                    if not (self._following and all(meter.importer.feed.online for meter in self._meters)):
                        scope.cancel()
                    self._following = False
                elif self._following:
                    self._is_asked = True
                else:
                    show("Warning: SIGUSR1 is ignored, because the import is not yet in sync or is ending.", err=True)

    # ---- the position

    async def _save_on(self) -> None:
        while True:
            await trio.sleep(SAVE_SECONDS)
            self.save()

    def save(self) -> None:
        """Save the position, unless the run may still be refused. Raises Failure."""
        if not self._permit.imported.is_saved:
            return
        parts = []
        for meter in self._meters:
            place, importer = meter.importer.place, meter.importer
            if place is not None:
                self._permit.sources.add(importer.feed.history)
                parts.append(Part(meter.shard.slots, importer.feed.history, *place))
        permit = self._permit
        self.position = replace(
            self.position,
            followed=permit.caught_up,
            parts=tuple(parts),
            servers=tuple(sorted(permit.servers)),
            sources=tuple(sorted(permit.sources)),
        )
        write_position(self._path, self.position)

    # ---- progress

    async def _until(self, holds: Callable[[ImportProgress], bool]) -> ImportProgress:
        """Poll until a condition holds."""
        while True:
            self.standing = standing = self._sum()
            if standing.in_step:
                self._note_caught_up()
            self._show(standing)
            if holds(standing):
                return standing
            await trio.sleep(LOOK_SECONDS)

    async def _measure(self, meter: LagMeter) -> None:
        """Poll a primary's offset, following address changes."""
        feed = meter.importer.feed
        while True:
            address = feed.address
            if address is not None:
                with suppress(Failure):  # it is asked again later
                    async with connect(address, self._access) as client:
                        while feed.address == address:
                            info = await client.text("INFO", "server", "replication")
                            meter.note(place_in(info.encode(), address)[1], trio.current_time())
                            if "shutdown_in_milliseconds" in info:
                                feed.release_at(meter.importer.offset)
                            await trio.sleep(LOOK_SECONDS)
            await trio.sleep(LOOK_SECONDS)

    def _sum(self) -> ImportProgress:
        importers = [meter.importer for meter in self._meters]
        now = trio.current_time()
        sizes = [importer.feed.size for importer in importers]
        return ImportProgress(
            received=sum(importer.feed.read for importer in importers),
            size=None if None in sizes else sum(size or 0 for size in sizes),
            copied=sum(importer.copied for importer in importers),
            compared=sum(importer.comparison.compared for importer in importers),
            differed=sum(importer.comparison.differed for importer in importers),
            in_doubt=sum(len(importer.replay.doubts) for importer in importers),
            lag=sum(meter.lag for meter in self._meters),
            age=max(meter.age(now) for meter in self._meters),
            copying=any(importer.replay.copying for importer in importers),
            whole=all(importer.comparison.is_whole for importer in importers),
        )

    # ---- the last comparison, and the cutover

    async def _compare_changes(self, *, paused: bool = False) -> float:
        """Wait until all writes so far have been compared, and return the seconds that it took. Raises Failure."""
        began, importers = trio.current_time(), [meter.importer for meter in self._meters]
        while [importer for importer in importers if not importer.has_compared(began)]:
            if paused and not all(importer.comparison.is_whole for importer in importers):
                raise Failure(
                    "the target has restarted, failed over or moved slots, or another client has written to it, so all "
                    "keys must be compared again"
                )
            await trio.sleep(POLL_SECONDS)
        return trio.current_time() - began

    async def _verify(self, *, paused: bool = False) -> None:
        """Compare the latest writes and the functions. Raises Failure."""
        await self._compare_changes(paused=paused)
        sources, target = [meter.shard.address for meter in self._meters], self._meters[0].importer.target
        self.warnings += await match_functions(sources, self._access, target.places, target.access, self._permit)
        self.warnings += sorted(self._permit.warnings)
        if kept := sum(meter.importer.comparison.scan.kept for meter in self._meters):
            self.warnings.append(
                f"the target keeps {kept} key(s) that the source lacks, and that somebody else has written or an "
                "earlier cutover has handed over"
            )
        self.standing, self.verified = self._sum(), True

    async def _hold(self, seconds: float) -> None:
        """Pause the source's writes, compare the last ones, and close the source. On Failure the pause is lifted."""
        self.hold = seconds
        try:
            await self._compare_changes()  # it also finds a new primary
            async with pausing(self._access) as pause:
                await pause.connect({meter.shard.address: meter.shard.slots for meter in self._meters})
                before = inf
                while SHORT_ROUND_SECONDS < (took := await self._compare_changes()) < before:
                    before = took
                with trio.fail_after(max(seconds - RESERVE, seconds / 2)):
                    await pause.begin(seconds)
                    await self._verify(paused=True)
                    await pause.extend()
                    for meter, last in zip(self._meters, await pause.offsets(), strict=True):
                        await until("the stream has ended", partial(meter.importer.has, last), inf)
                    if any(meter.importer.has_changes for meter in self._meters):
                        raise Failure("keys have changed during the pause")
                    if not self._rehearses:
                        await pause.close()
                self.paused_for = seconds - (pause.ends_at - trio.current_time())
                if self.paused_for >= seconds:
                    raise trio.TooSlowError
                self.warnings += pause.warnings
                self.held, pause.is_complete = True, not self._rehearses
                self.closed = pause.places if pause.is_complete else []
        except trio.TooSlowError:
            raise Failure("the last writes took too long to arrive") from None
