"""A rewritten AOF, read back with the AOF reader, reproduces the databases in another engine."""

from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory
from unittest.mock import patch

from hypothesis import assume, given
from hypothesis import strategies as st
from shardkv_node.disk import aof_loading
from shardkv_node.disk.aof_files import AofFolder
from shardkv_node.disk.durable_files import Disk

from shardkv.engine.fast_path import make_fast_path
from shardkv.engine.replication.aof_replay import Replay
from shardkv.keyspace.database import Database
from shardkv.persist.aof.reader import AofReader
from shardkv.persist.aof.records import Recorder
from shardkv.persist.aof.rewriting import CommandSnapshot
from shardkv.values.zsets import ZSetValue
from tests.compat.machine.sequences import draw
from tests.properties.propagated import EVERY, config, play, state
from tests.support.engine_client import EngineClient


@given(st.integers(0, 1 << 32), st.integers(1, 5000))
def test_databases_as_commands_make_another_engine_equal(number: int, step: int) -> None:
    writer = EngineClient(config=config())
    play(draw(EVERY, f"aof:{number}", 120), writer, Random(number))
    # ZADD normalizes -0, but arithmetic can produce it.
    values = [value for database in writer.engine.keys.databases.opened for _, value in database.items()]
    assume(not any(str(score) == "-0.0" for value in values if isinstance(value, ZSetValue) for score, _ in value))
    log = b"".join(CommandSnapshot(writer.engine.keys.databases, seconds=1_700_000_000))
    reader = EngineClient(config=config())
    for engine in (writer.engine, reader.engine):
        engine.time.begin(writer.now, applying_stream=True)
    replay, cutter = Replay(reader.engine), AofReader()
    for at in range(0, len(log), step):
        for run in cutter.feed(log[at : at + step]):
            replay.feed(run.commands)
    for run in cutter.held_back():
        replay.feed(run.commands)
    assert cutter.finish()
    assert not replay.refused
    ours, theirs = state(writer.engine), state(reader.engine)
    assert {
        key: (ours.get(key), theirs.get(key)) for key in ours.keys() | theirs.keys() if ours.get(key) != theirs.get(key)
    } == {}
    reader.engine.time.begin(writer.now, applying_stream=True)
    assert writer.other().raw("DEBUG", "DIGEST") == reader.raw("DEBUG", "DIGEST")


@given(st.integers(0, 1 << 32), st.integers(1, 5000), st.booleans(), st.booleans())
def test_replaying_the_aof_gives_an_equal_engine(number: int, step: int, compiled: bool, stamped: bool) -> None:
    writer = EngineClient(config=config())
    recorder = Recorder()

    def take(database: Database | None, words: list[bytes]) -> None:
        if stamped:
            recorder.stamp(writer.now // 1000)
        recorder.take(database, words)

    writer.engine.replication.propagation.sinks.append(take)
    play(draw(EVERY, f"log:{number}", 120), writer, Random(number))
    reader = EngineClient(config=config())
    fast_path = make_fast_path(reader.engine, None, reader.engine.time.stopwatch) if compiled else None
    told: list[str] = []
    with TemporaryDirectory() as name, patch.object(aof_loading, "STEP_BYTES", step):
        folder = AofFolder(Path(name), "log", Disk(), lambda level, text: told.append(text))
        Path(name, "log.manifest").write_text("file log.1.incr.aof seq 1 type i\n")
        Path(name, "log.1.incr.aof").write_bytes(recorder.give())
        folder.read()
        for _ in aof_loading.AofLoader(
            reader.engine, folder, Disk(), lambda level, text: told.append(text), fast_path=fast_path
        ).steps():
            pass
    assert not [line for line in told if "refused" in line]
    for engine in (writer.engine, reader.engine):
        engine.time.begin(writer.now, applying_stream=True)
    assert reader.engine.statistics.stats.commands == 0
    assert state(writer.engine) == state(reader.engine)


@given(st.sets(st.integers(1, 8)), st.integers(0, 8))
def test_pending_entries_that_were_deleted_or_trimmed_stay_pending(deleted: set[int], length: int) -> None:
    writer, reader = EngineClient(config=config()), EngineClient(config=config())
    writer("XGROUP", "CREATE", "x", "g", 0, "MKSTREAM")
    for number in range(1, 9):
        writer("XADD", "x", number, "n", number)
    writer("XREADGROUP", "GROUP", "g", "ann", "COUNT", 6, "STREAMS", "x", ">")
    writer("XACK", "x", "g", 2)
    writer("XDEL", "x", 99, *deleted)
    writer("XTRIM", "x", "MAXLEN", length)
    replay = Replay(reader.engine)
    for run in AofReader().feed(b"".join(CommandSnapshot(writer.engine.keys.databases))):
        replay.feed(run.commands)
    assert not replay.refused
    assert reader("XPENDING", "x", "g")[0] == 5
    assert state(reader.engine) == state(writer.engine)
