"""Loads snapshots in steps, so that clients can query the progress."""

from collections.abc import Callable, Iterator
from pathlib import Path
from typing import BinaryIO, Final

from shardkv.cluster.migration import slot_state
from shardkv.cluster.shared.definitions import Definitions
from shardkv.config import Config
from shardkv.engine.engine import Engine
from shardkv.errors import ReplyError
from shardkv.keyspace.database import Database
from shardkv.persist.rdb.faults import RdbFault
from shardkv.persist.rdb.loader import RdbLoader
from shardkv.persist.rdb.proof import RdbProof
from shardkv.state.sharding import ledger
from shardkv.state.sharding.revisions import FIELD
from shardkv.values.corruption import Malformed

#: Bytes per step, which takes about ten milliseconds.
STEP_BYTES: Final = 1 << 18


class LoadFault(Exception):
    """A file cannot be loaded; ``str()`` is one line with the file, the position and the reason."""


def open_snapshot(path: Path) -> BinaryIO | None:
    """The snapshot at ``path``, or None if there is none. Raises LoadFault if it cannot be read."""
    try:
        return path.open("rb")
    except FileNotFoundError:
        return None
    except OSError as error:
        raise LoadFault(f"The snapshot {path} cannot be read: {error.strerror}") from error


def number(text: bytes | None) -> int | None:
    """An AUX field as a number; None if it is not one."""
    return int(text) if text is not None and text.isdigit() and len(text) < 20 else None


def size_of(file: BinaryIO) -> int:
    """A file's size. Rewinds the file."""
    size = file.seek(0, 2)
    file.seek(0)
    return size


def feed_steps(file: BinaryIO, loader: RdbLoader | RdbProof, step: int = STEP_BYTES) -> Iterator[int]:
    """Feed a file to the loader until its snapshot ends, yielding the bytes loaded. Raises RdbFault and OSError."""
    while not loader.done:
        chunk = file.read(step)
        if not chunk:
            loader.finish()
        loader.feed(chunk)
        yield loader.offset


def load_steps(file: BinaryIO, loader: RdbLoader, path: Path, step: int = STEP_BYTES) -> Iterator[int]:
    """Load a file; after each step, the bytes that are loaded. Raises LoadFault; the file is left as it is."""
    try:
        yield from feed_steps(file, loader, step)
    except RdbFault as fault:
        raise LoadFault(f"The snapshot {path} cannot be loaded: {fault}") from None
    except OSError as error:
        raise LoadFault(f"The snapshot {path} cannot be read: {error.strerror}") from error


def log_repairs(loader: RdbLoader, what: str, log: Callable[[str, str], None]) -> None:
    """Log the inconsistent keys of a snapshot (``what``) that were repaired."""
    for line in loader.repairs:
        log("warning", f"{what}: {line}")
    if loader.repaired > len(loader.repairs):
        log("warning", f"{what}: {loader.repaired} keys were repaired in total")


def restore_definitions(
    engine: Engine,
    loader: RdbLoader | RdbProof,
    *,
    flush: bool = True,
    replace: bool = False,
    only_functions: bool = False,
) -> None:
    """Install a snapshot's functions. ``flush`` removes the existing ones first; ``replace`` overwrites those of the
    same name. Module data takes effect with ``Services.loaded``. On RdbFault nothing is changed."""
    try:
        revisions = stored_revisions(loader) if isinstance(loader, RdbLoader) and not only_functions else None
        services = engine.keys.services.read(loader.module_data, engine.modules.tables.services)
        engine.scripts.restore_libraries(loader.libraries, flush=flush, replace=replace, no_time_limit=True)
        if revisions is not None:
            engine.sharding.ledger.replace(loader.remarks.get(ledger.FIELD) if engine.config.cluster_enabled else None)
            engine.sharding.inherit(loader.remarks.get(slot_state.FIELD))
    except ReplyError as error:
        reason = error.text.removeprefix("ERR ")
        raise RdbFault(loader.offset, f"one of its function libraries cannot be loaded: {reason}") from None
    except Malformed as malformed:
        raise RdbFault(loader.offset, str(malformed)) from None
    if revisions is not None:
        engine.keys.services.stage(services)
        engine.sharding.revisions.clear()
        engine.sharding.revisions.update(revisions.entries)


def stored_revisions(loader: RdbLoader) -> Definitions:
    """The revisions of a snapshot's definitions. Raises Malformed."""
    return Definitions.unpack(loader.remarks[FIELD]) if FIELD in loader.remarks else Definitions({})


def load_aside(
    path: Path,
    config: Config,
    now: int,
    served: bytearray,
    *,
    keep_expired: bool = False,
    on_open: Callable[[Database], None] = lambda database: None,
) -> tuple[RdbLoader, dict[int, Database]]:
    """Load a file synchronously into separate databases. ``on_open`` gets each before its keys. Raises LoadFault."""
    found: dict[int, Database] = {}

    def database(index: int) -> Database:
        if not 0 <= index < config.databases:
            raise LookupError(index)
        if index not in found:
            found[index] = Database(index, served, sparse=index > 0)
            on_open(found[index])
        return found[index]

    file = open_snapshot(path)
    if file is None:
        raise LoadFault(f"The snapshot {path} cannot be read: it does not exist")
    with file:
        loader = RdbLoader(config, database, now, keep_expired=keep_expired, size=size_of(file))
        for _ in load_steps(file, loader, path):
            pass
    return loader, found


def database_finder(count: int, database: Callable[[int], Database]) -> Callable[[int], Database]:
    """Wrap ``database`` to raise the LookupError that the loader expects for a missing one."""

    def find(index: int) -> Database:
        if not 0 <= index < count:
            raise LookupError(index)
        try:
            return database(index)
        except ReplyError:
            raise LookupError(index) from None  # a cluster may have fewer

    return find
