"""Writes the snapshots of a cluster as it was at the end of a second, one shard at a time."""

import time
from dataclasses import asdict
from pathlib import Path

import trio

from shardkv.cluster.topology.nodes import ranges_of

from ..access import Access
from ..files.backup_folder import DraftFiles
from ..files.backup_manifest import PART, Summary, name_of
from ..files.point_in_time import refuse_future, shown_time
from ..files.snapshot_contents import size_and_checksum
from ..render import Progress
from ..survey.reports import Survey
from .choosing import Chooser, Part
from .replaying import Replayed, download, replay
from .sources import Unusable, sources_in


async def chooser_for(seen: Survey, second: int, access: Access) -> Chooser:
    """Wait until a second has ended, if it is the present one. Raises Failure."""
    refuse_future(second)
    await trio.sleep(max(0, second + 1 - time.time()))
    return Chooser(seen, await sources_in(seen, access), access)


async def save_at(
    chooser: Chooser, second: int, draft: DraftFiles, access: Access, progress: Progress
) -> tuple[list[dict[str, object]], list[str]]:
    """Returns the lines of the backup's manifest, and warnings. Raises Failure and OSError."""
    saved: dict[str, tuple[Part, Replayed]] = {}
    while True:
        parts = await chooser.parts_at(second)
        part = next((part for part in parts if file_of(part) not in saved or saved[file_of(part)][0] != part), None)
        if part is None:
            break
        try:
            saved[file_of(part)] = part, await _save(part, second, draft, access)
        except Unusable as fault:
            chooser.faults[part.source] = fault.message
        else:
            progress.update("Shards replayed", min(len(saved), len(parts)), len(parts))
    results = [saved[file_of(part)] for part in parts]
    warnings = [*chooser.faults.values(), *(warning for _, replayed in results for warning in replayed.warnings)]
    warnings += [
        f"{part.source.address} was a replica then, and has its shard as of {shown_time(part.since)}, so the backup "
        "lacks later writes if it was behind or down"
        for part in parts
        if not part.is_of_primary
    ]
    return [_line(part, replayed, draft.folder) for part, replayed in results], list(dict.fromkeys(warnings))


def file_of(part: Part) -> str:
    """The name of a shard's snapshot."""
    return name_of(part.source.address.host, part.source.address.port, part.source.node)


async def _save(part: Part, second: int, draft: DraftFiles, access: Access) -> Replayed:
    """The AOF is copied to the backup's disk, because the folder for temporary files may be small."""
    folder = draft.empty_scratch()
    manifest = await download(part, access, folder)
    with draft.opened(file_of(part)) as target:
        return replay(part, folder, manifest, second, target.write)


def _line(part: Part, replayed: Replayed, folder: Path) -> dict[str, object]:
    summary = Summary(*size_and_checksum(folder / (file_of(part) + PART)), replayed.keys)
    return {
        "name": part.source.node,
        "host": part.source.address.host,
        "port": part.source.address.port,
        "replicate": None,
        "slots": list(ranges_of(part.slots)),
        "slots_count": part.slots.bit_count(),
        "flags": "master",
        "current_epoch": part.state.epoch,
        "saved_slots": list(ranges_of(part.saved_slots)),
        "snapshot": asdict(summary),
        "shard": part.state.shard,
    }
