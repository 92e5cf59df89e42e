"""Finds the writes to the keys of a pattern in the histories of all nodes."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import takewhile
from typing import NamedTuple

from shardkv.declaration.reach import ALL_KEYS
from shardkv.engine.modules.tables import tables_with
from shardkv.keyspace.slots import key_slot
from shardkv.values.globs import glob

from ..access import Access
from .scanning import Span, Write
from .sources import Source, Unusable


class Found(NamedTuple):
    """One write to a key, or to all keys if ``key`` is None."""

    second: int | None
    database: int
    command: str
    key: bytes | None
    #: The shard, its primary and that primary's term. Each node of the shard may have the same writes.
    origin: tuple[str, str, int]


class Listing(NamedTuple):
    """Writes in the order of their times. ``faults`` say why some AOFs are left out."""

    writes: list[Found]
    faults: list[str]
    complete_since: int


async def find_writes(sources: Sequence[Source], slots: int, pattern: bytes, access: Access) -> Listing:
    """``slots`` is the bitmap of those that the AOFs should cover. Raises Failure."""
    matches, commands = glob(pattern), tables_with().commands

    def select(write: Write) -> Iterator[Found]:
        words, state = write.words, write.state
        command = commands.get(words[0].decode("latin-1").lower())
        if command is not None and command.subcommands and len(words) > 1:
            command = command.subcommands.get(words[1].lower())
        if command is None or not command.is_write or not command.fewest <= len(words) <= command.most:
            return
        name = command.name.upper().replace("|", " ")
        origin = ("", "", 0) if state is None else (state.shard, state.primary, state.term)
        if command.reach in ALL_KEYS:
            yield Found(write.second, write.database, name, None, origin)
        for key in dict.fromkeys(words[at] for at in command.key_positions(words) if matches(words[at])):
            if state is None or state.slots >> (slot := key_slot(key)) & 1 or slot in state.importing:  # else it moves
                yield Found(write.second, write.database, name, key, origin)

    copies: defaultdict[tuple[str, str, int], defaultdict[str, list[Found]]] = defaultdict(lambda: defaultdict(list))
    faults: list[str] = []
    spans: list[Span] = []
    for source in _without_shared_files(sources):
        try:
            scan = await source.scan(access, select)
        except Unusable as fault:
            faults.append(fault.message)
            continue
        spans += (span for span in scan.spans() if span.moment.state is not None or not source.node)
        copied_until = _end_of_original(source, sources)
        for found in scan.selected:
            if (found.second or copied_until) >= copied_until:
                copies[found.origin][source.node].append(found)
    writes: list[Found] = []
    for (_, primary, _), by_node in copies.items():  # A replica notes when a write has arrived, which can be later.
        writes += max(by_node.items(), key=lambda item: (len(item[1]), item[0] == primary))[1]
    answered_at = {source.address: source.period.ends for source in sources}
    since = _complete_since(spans, slots, min(answered_at.values()))
    return Listing(sorted(writes, key=lambda found: found.second or 0), faults, since)


def _complete_since(spans: Sequence[Span], slots: int, now: int) -> int:
    """The second after the last one for which no AOF has one of these slots."""
    slots_at: defaultdict[int, int] = defaultdict(int)
    for begins, ends, moment, is_doubtful in spans:
        for second in () if is_doubtful else range(begins, ends):
            slots_at[second] |= slots if moment.state is None else moment.state.slots
    while now - 1 in slots_at and not slots & ~slots_at[now - 1]:
        now -= 1
    return now


def _end_of_original(source: Source, sources: Sequence[Source]) -> int:
    """``restore --at`` copies an AOF out of the history. Returns when that one has ended, or else 0."""
    period = source.period
    alike = (each.period for each in sources if (each.address, each.period.begins) == (source.address, period.begins))
    earlier = takewhile(lambda each: each.name != period.name, alike)
    return max((each.ends for each in earlier if each.files[-1] not in period.files), default=0)


def _without_shared_files(sources: Sequence[Source]) -> Iterator[Source]:
    """The last file of an AOF that a rewrite has replaced is also part of the next one."""
    for source, following in zip(sources, [*sources[1:], None], strict=True):
        period = source.period
        later = following.period.files if following is not None and following.address == source.address else ()
        if period.last_offset >= 0 and (files := tuple(file for file in period.files if file not in later)):
            yield replace(source, period=replace(period, files=files))
