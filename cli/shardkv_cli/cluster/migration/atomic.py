"""Atomic slot migration with CLUSTER MIGRATESLOTS. The nodes do the work; this module monitors it.

A group of slots changes owner atomically, so no crash leaves it half moved. An interrupted run leaves at most one
group, which the nodes finish themselves. The next run waits for it and continues with the rest.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from math import inf
from typing import Any, Final

import trio

from shardkv.errors import ReplyError

from ...client import Client, Reply
from ...exits import Failure
from ...planning.slot_moves import Move
from ...slots import show_ranges, to_ranges
from ...survey.asking import read_view
from ...waiting import until

#: Slots per group. A group moves under one epoch, and finishes even after an interruption.
GROUP: Final = 128
#: A group may have more slots up to this many keys, since each group costs three fsyncs.
GROUP_KEYS: Final = 20_000
POLL_SECONDS: Final = 0.02
ENDED: Final = ("success", "failed", "cancelled")


@dataclass(frozen=True, slots=True)
class Job:
    """One line of GETSLOTMIGRATIONS."""

    name: str
    operation: str
    slots: frozenset[int]
    state: str
    message: str
    source: str = ""  #: the ids of the nodes
    target: str = ""


def groups(moves: Sequence[Move], keys: Mapping[int, int]) -> Iterator[tuple[Move, ...]]:
    """Group the moves by source and target; ``keys`` has the slots' key counts. Slot by slot they would be many
    times slower."""
    pairs: dict[tuple[str, str], list[Move]] = {}
    for move in moves:
        pairs.setdefault((move.source.line.id, move.target.line.id), []).append(move)
    for same in pairs.values():
        group: list[Move] = []
        held = 0
        for move in same:
            count = keys.get(move.slot, 0)
            if len(group) >= GROUP and held + count > GROUP_KEYS:
                yield tuple(group)
                group, held = [], 0
            group.append(move)
            held += count
        yield tuple(group)


async def keys_by_slot(client: Client, slots: Sequence[int]) -> dict[int, int]:
    """How many keys a node has in these slots."""
    counts = await client.many([("CLUSTER", "COUNTKEYSINSLOT", slot) for slot in slots])
    return {slot: count for slot, count in zip(slots, counts, strict=True) if isinstance(count, int)}


async def supports_atomic(client: Client) -> bool:
    """Whether a node supports atomic slot migration."""
    return not isinstance(await client.call("CLUSTER", "GETSLOTMIGRATIONS"), ReplyError)


async def jobs_of(client: Client) -> list[Job]:
    """A node's migrations; none while it is loading."""
    return jobs_in(await client.call("CLUSTER", "GETSLOTMIGRATIONS"))


def jobs_in(reply: Reply) -> list[Job]:
    """The migrations in a reply; none for an error."""
    return [_job(entry) for entry in reply] if isinstance(reply, list) else []


def _job(entry: Any) -> Job:
    words = [word.decode() if isinstance(word, bytes) else str(word) for word in entry]
    fields = dict(zip(words[::2], words[1::2], strict=True))
    slots: set[int] = set()
    for part in fields["slot_ranges"].replace(",", " ").split():
        first, _, last = part.partition("-")
        slots.update(range(int(first), int(last or first) + 1))
    sides = fields.get("source_node", ""), fields.get("target_node", "")
    return Job(fields["name"], fields["operation"], frozenset(slots), fields["state"], fields["message"], *sides)


async def slots_at(client: Client) -> frozenset[int]:
    """The slots that a node claims."""
    own = next(line for line in await read_view(client) if line.myself)
    return frozenset(slot for first, last in own.slots for slot in range(first, last + 1))


async def move_atomically(group: Sequence[Move], source: Client, target: Client) -> int:
    """Move a group of slots and return their number of keys. On Failure none has moved."""
    wanted = {move.slot for move in group}

    async def idle() -> bool:
        return not any(job.slots & wanted for job in await jobs_of(source) if job.state not in ENDED)

    await until("the migration of an interrupted run has ended", idle, inf)
    wanted -= await slots_at(target)
    if not wanted:
        return 0
    if missing := wanted - await slots_at(source):
        raise Failure(f"{source.address} does not serve {show_ranges(to_ranges(missing))} any more")
    keys = sum((await keys_by_slot(source, sorted(wanted))).values())
    known = {job.name for job in await jobs_of(source)}
    ranges = [word for pair in to_ranges(wanted) for word in pair]
    await source.ask("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", *ranges, "NODE", group[0].target.line.id)
    while not wanted <= await slots_at(target):
        for job in await jobs_of(source):
            if job.name not in known and job.slots & wanted and job.state in ("failed", "cancelled"):
                raise Failure(f"{source.address} could not migrate its slots: {job.message}")
        await trio.sleep(POLL_SECONDS)
    return keys
