"""Requests written as lines, and the copies of an engine's data that its stream and its files give."""

from struct import pack

from shardkv.engine.replication.aof_replay import Replay
from shardkv.persist.aof.rewriting import CommandSnapshot
from shardkv.persist.rdb.loader import RdbLoader
from shardkv.persist.rdb.payload import sealed
from shardkv.persist.rdb.primitives import plain_blob
from shardkv.persist.rdb.writer import Snapshot
from shardkv.resp.parser import RequestParser

from .engine_client import EngineClient

#: The DUMP payload of a bitmap of two bytes, with the bits 1 and 9.
BITMAP = sealed(b"\x21\2" + plain_blob(pack("<QIIIHHIHH", 1, 0, 12346, 1, 0, 1, 16, 1, 9)), 17)


def requests_in(text):
    """Requests are separated by semicolons. ``<bitmap>`` stands for ``BITMAP``."""
    return [[BITMAP if word == "<bitmap>" else word for word in line.split()] for line in text.split(";")]


def ask(client, text):
    """The replies to these requests."""
    return [client(*words) for words in requests_in(text)]


def snapshot_of(kv):
    return b"".join(Snapshot(kv.engine.keys.databases, kv.engine.config, kv.now))


def loaded_from(data, step=7):
    """A client of a new engine that has loaded a snapshot in pieces."""
    kv = EngineClient()
    loader = RdbLoader(kv.engine.config, kv.engine.keys.databases.open, kv.now)
    for at in range(0, len(data), step):
        loader.feed(data[at : at + step])
    loader.finish()
    return kv


def replayed(commands, kv=None):
    """A client of an engine that has run these commands as those of an AOF."""
    kv = kv or EngineClient()
    kv.engine.time.begin(kv.now, applying_stream=True)
    replay = Replay(kv.engine)
    replay.feed(commands)
    kv.engine.time.begin(kv.now)
    assert replay.refused == []
    return kv


def assert_copies_equal(kv, stream):
    """Its stream, a snapshot and a rewritten AOF each give the same keys and blessings."""
    rewritten = RequestParser().feed(b"".join(CommandSnapshot(kv.engine.keys.databases)))
    kv.db.check()
    for copy in (replayed(stream), loaded_from(snapshot_of(kv), 1 << 16), replayed(rewritten)):
        assert (copy.contents(), set(copy.db.blessed)) == (kv.contents(), set(kv.db.blessed))
        copy.db.check()
