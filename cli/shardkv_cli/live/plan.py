"""Plans a live import, without changing anything."""

import dataclasses
import os
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from shardkv.errors import ReplyError

from ..access import Access
from ..address import Address
from ..client import connect
from ..exits import Failure, Unchanged
from ..survey.view import parse_info
from .position import (
    START_ANEW,
    Position,
    ended_path,
    of_older_release,
    read_any_position,
    read_position,
    record_path,
    usual_path,
)
from .servers import Servers, ids_of, keys_by_database, reach
from .source import Source, inspect_source


@dataclass(frozen=True, slots=True)
class ImportPlan:
    """``there``: how many keys the target has. ``continues``: an earlier run from the same source has written to it.
    ``displaces``: the position file or its record belongs to another import."""

    source: Source
    target: Servers
    position: Position
    there: int
    continues: bool = False
    displaces: bool = False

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
    """What the target has. ``runs``: run ids of its primaries. ``ids``: see ``ids_of``."""

    keys: int = 0
    runs: frozenset[str] = frozenset()
    ids: frozenset[str] = frozenset()


async def plan_import(source: Address, outside: Access, to: Address, access: Access, path: Path) -> ImportPlan:
    """Inspect both sides and an earlier run's position in ``path``. Raises Failure if the import is not possible."""
    seen = await inspect_source(source, outside)
    target = await reach(to, access)
    there = await _contents(target, access, max(seen.keys, default=0))
    if there.runs & seen.runs:
        raise Unchanged(f"{source} and {to} are the same server")
    earlier = read_position(path, to, target.members, there.runs)
    ids = tuple(sorted(there.ids))
    if earlier is None or not _is_from(earlier, source, seen):
        position = Position(str(source), str(to), False, (), ids, tuple(sorted(seen.runs)))
        owner = read_position(_owner_file(path), to, target.members, there.runs)
        displaces = _has_files(path) and (owner is None or not _is_from(owner, source, seen))
        return ImportPlan(seen, target, position, there.keys, displaces=displaces)
    _require_record(earlier, path)
    position = dataclasses.replace(earlier, parts=earlier.parts if _fits(earlier, seen) else ())
    return ImportPlan(seen, target, position, there.keys, continues=True)


def _require_record(earlier: Position, path: Path) -> None:
    """Raises Failure unless the position in this file has a record of keys that can be read."""
    if not earlier.has_short_hashes:
        raise of_older_release(path)
    if not os.path.exists(record := record_path(path)):
        raise Unchanged(f"{record} is missing, which records the imported keys", f"Put it back. {START_ANEW}")


async def usual_positions(source: Address, outside: Access, to: Address, access: Access) -> list[Path]:
    """The default position file. An earlier run may have named other nodes. For a new import the plain name comes first
    if it is free, and is followed by the one to use if another source is just taking it. Raises Failure."""
    seen, target = await inspect_source(source, outside), await reach(to, access)
    runs, plain = (await _contents(target, access, 0)).runs, usual_path(to)
    is_free = read_any_position(_owner_file(plain)) is None
    others = {path.with_suffix("") for path in plain.parent.glob("import-*.json.keys")}
    others.update(plain.parent.glob("import-*.json"))
    # An import that is under way goes before one that has ended.
    for path in sorted((plain, *sorted(others)), key=lambda each: _owner_file(each) != each):
        with suppress(Failure):  # A damaged file may be that of any import.
            earlier = read_position(_owner_file(path), to, target.members, runs)
            if earlier is not None and _is_from(earlier, source, seen):
                return [path]
    return [*[plain] * is_free, usual_path(to, source)]


def _has_files(path: Path) -> bool:
    return os.path.exists(_owner_file(path))


def _owner_file(path: Path) -> Path:
    """The file that tells which import a position file and its record belong to."""
    return ended_path(path) if not os.path.exists(path) and os.path.exists(record_path(path)) else path


def _is_from(earlier: Position, source: Address, seen: Source) -> bool:
    """Whether an earlier run had the same source, although it may have named another of its nodes."""
    ids = seen.runs.union(*(shard.histories for shard in seen.shards))
    known = (*earlier.sources, *(part.history for part in earlier.parts))
    return earlier.source in map(str, (source, *seen.shards[0].known)) or not ids.isdisjoint(known)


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
            found.keys += sum(keys_by_database(text).values())
            if highest and isinstance(await client.call("SELECT", highest), ReplyError):
                raise Unchanged(
                    f"the source has keys in database {highest}, and {place} has no such database; start shardkv "
                    f"nodes with --cluster-databases {highest + 1}"
                )
    return found


async def endpoint_of(target: Servers) -> Address | None:
    """Return the endpoint port of the node that names a cluster, if it has one. Raises Failure."""
    if not target.clustered:
        return None
    async with connect(target.address, target.access) as client:
        port = int(parse_info(await client.text("INFO", "cluster")).get("endpoint_port", "0"))
    return Address(target.address.host, port) if port else None
