"""Plans a live import, without changing anything."""

from __future__ import annotations

import dataclasses
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from time import time

from shardkv.errors import ReplyError

from ..access import Access
from ..address import Address
from ..client import connect
from ..cluster.view import parse_info
from ..exits import Failure, Unchanged
from .gate import ids_of
from .position import Position, read_position, usual_path
from .servers import Servers, keys_by_database, reach
from .source import Source, examine


@dataclass(frozen=True, slots=True)
class ImportPlan:
    """``there``: how many keys the target has. ``continues``: an earlier run from the same source has written to it.
    ``examines``: all keys are compared before the first write."""

    source: Source
    target: Servers
    position: Position
    there: int
    continues: bool = False
    examines: bool = False

    @property
    def resumed(self) -> bool:
        """Whether it resumes an earlier run."""
        return bool(self.position.parts)

    @property
    def total(self) -> int:
        """Keys of the source."""
        return sum(self.source.keys.values())


@dataclass(slots=True)
class _Contents:
    """What the target has. ``runs``: run ids of its primaries. ``ids``: see ``ids_of``. ``uptime``: the seconds for
    which one of them has run at least."""

    keys: int = 0
    functions: bool = False
    runs: frozenset[str] = frozenset()
    ids: frozenset[str] = frozenset()
    uptime: int = 0


async def plan_import(
    source: Address, outside: Access, to: Address, access: Access, path: Path, *, replace: bool
) -> ImportPlan:
    """Inspect both sides and an earlier run's position in ``path``. Raises Failure if the import is not possible."""
    seen = await examine(source, outside)
    target = await reach(to, access)
    there = await _contents(target, access, max(seen.keys, default=0))
    if there.runs & seen.runs:
        raise Unchanged(f"{source} and {to} are the same server")
    earlier = read_position(path, to, target.members)
    is_known = earlier is not None and _is_same_target(earlier, there, path)
    is_empty = not (there.keys or there.functions)
    if earlier is not None and earlier.servers and is_empty and not is_known:
        earlier = None  # The target has restarted without its data.
    if earlier is not None and not (_fits(earlier, seen) or _is_from(earlier, source, seen)):
        earlier = None
    ids = tuple(sorted(there.ids))
    if earlier is not None and _fits(earlier, seen) and (is_known or not replace):
        examines = not replace and (earlier.followed or not (is_known and earlier.servers))
        resumed = dataclasses.replace(earlier, servers=ids if is_known else earlier.servers)
        return ImportPlan(seen, target, resumed, there.keys, continues=True, examines=examines)
    alone = earlier is not None and earlier.alone and is_known
    # An interrupted run may have left some of the source's keys, which no client can depend on yet.
    begun = earlier is not None and alone and not earlier.followed
    if not (is_empty or begun or replace):
        what = f"{there.keys} key(s)" if there.keys else "functions"
        raise Failure(
            f"{to} has {what} already (nothing was changed); with --replace the data of {source} overwrites entries "
            "of the same name" + (", and imported keys that it no longer has are deleted" if earlier else "")
        )
    position = Position(str(source), str(to), alone or not there.keys, False, (), ids)
    return ImportPlan(seen, target, position, there.keys, continues=earlier is not None)


def _is_same_target(earlier: Position, there: _Contents, path: Path) -> bool:
    """Whether an earlier run has written to this target. Without ids, it must have been running when that run ended."""
    if earlier.servers:
        return not there.ids.isdisjoint(earlier.servers)
    with suppress(OSError):
        return there.uptime > abs(time() - path.stat().st_mtime)
    return False


async def usual_position(source: Address, outside: Access, to: Address, access: Access) -> Path:
    """The default position file. An earlier run may have named another node of the target. Raises Failure."""
    seen, members = await examine(source, outside), (await reach(to, access)).members
    for path in map(usual_path, (to, *members)):
        earlier = read_position(path, to, members)
        if earlier is not None and _is_from(earlier, source, seen):
            return path
    return usual_path(to)


def _is_from(earlier: Position, source: Address, seen: Source) -> bool:
    """Whether an earlier run had the same source, although it may have named another of its nodes."""
    histories = {history for shard in seen.shards for history in shard.histories}
    return earlier.source in map(str, (source, *seen.shards[0].known)) or any(
        part.history in histories for part in earlier.parts
    )


def _fits(earlier: Position, seen: Source) -> bool:
    """Whether the source still has the replication ids of an earlier run, each for the same slots."""
    parts = [earlier.part(shard.slots) for shard in seen.shards]
    return all(part and part.history in shard.histories for part, shard in zip(parts, seen.shards, strict=True))


async def _contents(target: Servers, access: Access, highest: int) -> _Contents:
    """The target's existing contents. Raises Failure if the target lacks the database with this number."""
    found = _Contents()
    for place in target.places:
        async with connect(place, access) as client:
            text = await client.text("INFO")
            facts = parse_info(text)
            found.runs |= {facts.get("run_id", "")}
            found.ids |= ids_of(text, await client.text("CLUSTER", "NODES") if target.clustered else "")
            found.uptime = max(found.uptime, int(facts.get("uptime_in_seconds", "0")) - 1)  # It is rounded.
            found.keys += sum(keys_by_database(text).values())
            found.functions = found.functions or bool(await client.ask("FUNCTION", "LIST"))
            if highest and isinstance(await client.call("SELECT", highest), ReplyError):
                raise Unchanged(
                    f"the source has keys in database {highest}, and {place} has no such database; start shardkv "
                    f"nodes with --cluster-databases {highest + 1}"
                )
    return found


Plan = ImportPlan  #: its name before 0.5.0 (9e05262b)
