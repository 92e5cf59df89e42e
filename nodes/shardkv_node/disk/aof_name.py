"""Gives a node an AOF of its own, because nodes that were not told to write one can share a folder.

Such an AOF is named after the node's snapshot, as in ``appendonly.for-dump-7001.rdb.aof``. Its record names that
snapshot too, so a start finds it whatever the options say by then.
"""

import os
from collections.abc import Callable
from pathlib import Path
from typing import Final

from shardkv.config import Config
from shardkv.config.derivation import demands_aof
from shardkv.persist.snapshot_record import SnapshotRecord

from .durable_files import FileLock
from .found_files import is_named_as_own, read_record

_NAME: Final = "appendonly.for-{}.aof"


def name_aof(config: Config, log: Callable[[str, str], None]) -> None:
    """Derive ``appendfilename``, unless the AOF of that name is the node's. Raises OSError."""
    folder, record = Path(config.dir, config.appenddirname), None
    if os.access(folder, os.X_OK):
        record = read_record(config)
    has_chosen_name = demands_aof(config) and not config.is_default(Config.appendfilename)
    if has_chosen_name or (record is not None and record.dbfilename == config.dbfilename):
        return
    name = _earlier_name(folder, config.dbfilename)
    if not name and config.appendonly and not demands_aof(config):
        is_free = record is None and is_named_as_own(config) and not FileLock.is_held(folder / config.appendfilename)
        name = "" if is_free else _NAME.format(config.dbfilename)
        if record is not None and not FileLock.is_held(folder / config.appendfilename):
            log(
                "warning",
                f"The AOF {config.appendfilename} is not loaded, because it belongs to {record.dbfilename}. "
                "If it has this node's data, give that name as dbfilename.",
            )
    if name:
        config.derive(Config.appendfilename, name)
        log("notice", f"This node's AOF is {name}, because another node in its folder may use the usual name.")


def _earlier_name(folder: Path, dbfilename: str) -> str:
    for path in folder.glob(f"{_NAME.format('*')}.snapshots"):
        record = SnapshotRecord.unpack(path.read_bytes())
        if record is not None and record.dbfilename == dbfilename:
            return path.stem
    return ""
