"""Rebuilds one shard from its AOF, in an engine of this process, and writes its snapshot."""

import gc
import time
from collections.abc import Callable
from contextlib import aclosing
from math import inf
from pathlib import Path
from random import Random
from typing import Final, NamedTuple

from shardkv_node.disk.aof_files import AofFolder
from shardkv_node.disk.aof_loading import AofLoader
from shardkv_node.disk.durable_files import Disk
from shardkv_node.disk.loading import LoadFault

from shardkv.cluster.migration import slot_state
from shardkv.config.kinds import LONG_MAX
from shardkv.engine.embedded import Embedded
from shardkv.engine.engine import Engine
from shardkv.engine.fast_path import make_fast_path
from shardkv.engine.modules.tables import tables_with
from shardkv.persist.aof.manifest import BASE, INCREMENT, Manifest
from shardkv.persist.aof.manifest import Part as File
from shardkv.persist.loading import LoadProgress
from shardkv.persist.rdb.writer import Snapshot
from shardkv.state.versions import REDIS_VERSION

from ..access import Access
from ..client import connect
from .choosing import Part
from .sources import Unusable

#: The node has checked the writes against its own limits, so the engine has none that matter.
_LIMITS: Final = {"databases": 1 << 16, "proto-max-bulk-len": LONG_MAX}
_HALF: Final = "the backup may have half of a transaction across shards, which was running at the end of that second"


class Replayed(NamedTuple):
    """What a snapshot has. ``keys`` counts those in the part's saved slots."""

    keys: int
    warnings: list[str]


async def download(part: Part, access: Access, folder: Path) -> Manifest:
    """Copy an AOF up to the part's moment. Raises Failure and OSError."""
    source, moment = part.source, part.moment
    names = source.period.files[: moment.file + 1]
    async with connect(source.address, access) as client:
        for number, name in enumerate(names):
            length = moment.length if number == moment.file else inf
            with (folder / name).open("wb") as file:
                async with aclosing(source.chunks(client, name)) as chunks:
                    async for chunk in chunks:
                        if file.write(chunk[: int(min(len(chunk), length - file.tell()))]) < len(chunk):
                            break
    first, *others = (File(name, number, INCREMENT if number else BASE) for number, name in enumerate(names))
    return Manifest("", first, tuple(others))


def replay(part: Part, folder: Path, manifest: Manifest, second: int, write: Callable[[bytes], object]) -> Replayed:
    """Load the files, and write the snapshot. Raises Unusable and OSError."""
    warnings: list[str] = []

    def log(level: str, text: str) -> None:
        if level == "warning":
            warnings.append(text.replace(f"{folder}/", ""))

    gc.collect()  # The last shard's engine has cycles.
    engine, files = _new_engine(), AofFolder(folder, manifest.name, Disk(), log)
    files.manifest = manifest
    engine.begin_loading(LoadProgress(second, files.total_size))
    gc.disable()
    try:
        for _ in AofLoader(engine, files, Disk(), log, fast_path=make_fast_path(engine, None)).steps(repair=False):
            pass
        engine.end_loading()
        for chunk in _snapshot(engine, part, second):
            write(chunk)
    except LoadFault as fault:
        reason = str(fault).replace(f"{folder}/", "").partition(". Make a backup")[0]
        raise Unusable(f"the history of {part.source.address} cannot be replayed: {reason}") from None
    finally:
        gc.enable()
    databases = engine.keys.databases.opened
    keys = sum(each.count_in_slot(slot) for each in databases for slot in each.live if part.saved_slots >> slot & 1)
    return Replayed(keys, warnings + [_HALF] * part.moment.is_in_transaction)


def _new_engine() -> Engine:
    config = tables_with().config()
    for name, value in _LIMITS.items():
        config.assign(config.options[name], value)
    return Embedded(int(time.time() * 1000), Random(), config).engine


def _snapshot(engine: Engine, part: Part, second: int) -> Snapshot:
    remarks = [
        (b"redis-ver", REDIS_VERSION.encode()),
        (b"ctime", b"%d" % second),
        (slot_state.FIELD, part.state.packed()),
    ]
    libraries, records = engine.scripts.library_codes(), engine.keys.services.records()
    return Snapshot(engine.keys.databases, engine.config, second * 1000, remarks, libraries, module_data=records)
