"""Compares the keys of one shard with the target's, copies those in doubt again, and records the results."""

from collections.abc import Container
from itertools import chain, repeat
from math import inf

import trio

from ..exits import Failure
from .blessings import BlessingCopier
from .bulk import read_keys, reading_requests
from .changes import Name, shown
from .compaction_rules import refuse_losing_rules
from .imported_keys import State
from .key_scan import KeyScan
from .marks import equal_at, equal_ones
from .permit import Verdict, soon
from .read_limit import KEYS_MAX
from .reading import Values
from .replay import Replay
from .sieve import sift


class Comparison:
    """The methods that wait raise SourceChanged and Failure."""

    def __init__(self, replay: Replay) -> None:
        self.differed = 0
        self._replay = replay
        self._primary, self._target, self._permit = replay.primary, replay.target, replay.target.permit
        self._doubts, self._rounds = replay.doubts, replay.rounds
        self._blessings = BlessingCopier()
        self._target_runs: set[str] = set()
        self.start_over()

    def start_over(self) -> None:
        """Compare all keys again."""
        self.compared = 0
        self.scan = KeyScan(self._primary, self._target, self._replay.feed.history)
        self._rounds.reset()

    @property
    def is_whole(self) -> bool:
        """Whether all keys were compared."""
        return self._rounds.covered > -inf

    @property
    def is_outdated(self) -> bool:
        """Whether it must start over, with ``look_at_target``."""
        is_other_source = not self.is_whole and self.scan.history != self._replay.feed.history
        return is_other_source or self._target.distrusted or self._target.was_disconnected

    async def look_at_target(self) -> None:
        """Note the state of the target, and start over."""
        self._rounds.reset()  # The target may take long to answer.
        await self._target.trust()
        self.start_over()
        if self._target.runs != self._target_runs:  # It may have lost the latest changes.
            self._permit.imported.claim(self._target.gate.recent)
            self._rounds.changed.update(self._target.gate.recent)
            self._target_runs = self._target.runs
        self._permit.note_runs(self._target.runs)

    # ---- rounds

    async def step(self) -> None:
        """Take the next step of a round."""
        rounds = self._rounds
        if rounds.began is None:
            await self._begin_round()
        elif rounds.left:
            if names := rounds.first(KEYS_MAX, skipped=self._doubts):
                await self._compare(names)
        elif not self.scan.is_done:
            await self.scan.step(rounds, self._sift)
        else:
            await self._primary.confirm_slots()
            if await self._target.confirm():
                rounds.finish(trio.current_time())

    async def _begin_round(self) -> None:
        began, history = trio.current_time(), self._replay.feed.history
        offset, statistics = await self._primary.statistics()
        await self._replay.reach(history, offset)
        self._rounds.changed.update(self._doubts, self._replay.vectors.possibly_changed(history, statistics))
        self._rounds.begin(began)

    async def _sift(self, database: int, keys: list[bytes]) -> tuple[int, list[Name]]:
        keys = keys[: await self._primary.batch_size(database)]
        history, requests = self._replay.feed.history, reading_requests(keys)
        values, offset = await self._primary.read_many(database, keys, requests)
        await self._replay.reach(history, offset)
        found = await read_keys(self._target.servers, database, keys, requests)
        sifted = sift(self._replay, database, keys, values, found)
        self.compared += len(sifted)
        self._permit.imported.note(sifted.others)
        self._permit.imported.note_copied(database, sifted.keys, sifted.marks)
        await self._blessings.copy(
            chain(zip(repeat(database), sifted.keys), sifted.others), self._primary, self._target
        )
        return len(keys), sifted.left

    async def _compare(self, names: list[Name]) -> None:
        """Compare source and target at the same stream position."""
        values = await self._replay.read(names)
        found = await self._target.read([name for name in values if name not in self._doubts])
        equal = equal_ones(values, found)
        self.count(values, found, equal)
        self._permit.imported.note(equal)
        await self._blessings.copy(filter(equal.get, equal), self._primary, self._target)

    def count(self, values: Values, found: Values, equal: Container[Name]) -> None:
        """Count the comparisons of the keys that were ``found`` on the target. One that differs is in doubt, unless it
        stays as it is."""
        self.compared += len(found)
        for name, there in found.items():
            value = values[name]
            if name in equal:
                self._tick_off({name: there})
            elif value is None and self._permit.verdict(name, value, there) is Verdict.LEAVE:
                self.scan.kept += 1
                self._leave({name: None})
            else:
                self.differed += not equal_at(soon(), value, there)  # The clocks may differ.
                self._replay.doubt(name)

    # ---- keys in doubt

    async def recopy(self) -> bool:
        """Copy some of the keys in doubt from the source, and compare them. Returns False, and writes none, if the rule
        stops at one. Raises Failure if one still differs."""
        values = await self._replay.read(self._doubts.first(KEYS_MAX))
        found = await self._target.read(list(values))
        verdicts = {name: self._permit.verdict(name, values[name], there) for name, there in found.items()}
        if Verdict.STOP in verdicts.values():
            return False
        if self._target.was_disconnected:
            return True
        wanted = {name: values[name] for name, verdict in verdicts.items() if verdict is Verdict.WRITE}
        await refuse_losing_rules(wanted, self._primary, self._target.servers)
        if not self._permit.replace:
            self._permit.note_adopted(name for name, value in wanted.items() if value and found[name])
        written = await self._target.write(wanted)
        await self._blessings.copy(filter(written.get, written), self._primary, self._target)
        for name, there in written.items():
            if not equal_at(soon(), values[name], there):
                await self._target.confirm()  # it names eviction, if that is the cause
                raise Failure(
                    f"the key {shown(name)} differs on the target right after it was copied: another client writes to "
                    "it, the target's clock is wrong, or the target cannot hold this value"
                )
        self._permit.imported.note(written)
        self._tick_off(written)
        self._leave({name: values[name] for name in found if name not in wanted})
        return True

    def _leave(self, values: Values) -> None:
        """Record that these values of the source are not imported."""
        self._permit.imported.leave(values)
        self._tick_off(values)

    def _tick_off(self, values: Values) -> None:
        for name, value in values.items():
            self._doubts.settle(name)
            self._replay.vectors.note_value(name, value)
            self._rounds.settle(name)

    # ---- the end of a run

    async def record_last_changes(self, *, is_quiet: bool) -> None:
        """Read the keys that were changed and not compared, so that the next run notices a client's writes to them.
        ``is_quiet``: no write is on its way, not even for a key in doubt."""
        imported = self._permit.imported
        names = self._rounds.changed.union(self._rounds.left, self._doubts).intersection(self._target.gate.recent)
        if not is_quiet:
            names -= {name for change in self._replay.under_way for name in change.names}.union(self._doubts)
        left = [name for name in names if imported.state(name) is State.CHANGING]
        if not left or self._target.distrusted:
            return
        await self._target.servers.aclose()  # A cancelled request may have left its reply there.
        for at in range(0, len(left), KEYS_MAX):
            found = await self._target.read(left[at : at + KEYS_MAX])
            if await self._target.confirm():
                imported.note(found)
