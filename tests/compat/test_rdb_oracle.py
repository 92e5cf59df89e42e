"""Payloads and files beside redis-server and valkey-server: what one writes the other reads, with equal digests."""

import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from shardkv.commands.server.digest import digest_all, digest_value
from shardkv.config import Config
from shardkv.keyspace.database import Database
from shardkv.keyspace.slots import SLOT_COUNT
from shardkv.persist.rdb.loader import RdbLoader
from shardkv.persist.rdb.packing import Packing
from shardkv.persist.rdb.payload import dump_packed, sealed
from shardkv.persist.rdb.writer import Snapshot
from tests.compat.machine.consumers import NEW_FIELDS
from tests.compat.rdb_content import FAR, SCORED, fill
from tests.compat.versions import holds
from tests.support.differential import differences
from tests.support.engine_client import BEGIN, EngineClient
from tests.support.oracle import SETTINGS, Redis, Redis88, Valkey
from tests.support.processes import Server


def an_engine() -> EngineClient:
    """A client that may use DEBUG."""
    kv = EngineClient()
    kv.engine.config.enable_debug_command = "yes"
    return kv


def payload_of(kv: EngineClient, key: bytes) -> bytes:
    """What DUMP answers, as bytes."""
    return kv.raw("DUMP", key).split(b"\r\n", 1)[1][:-2]


def digests(client: Any, *keys: bytes) -> list[str]:
    """DEBUG DIGEST-VALUE of a server."""
    return [str(digest) for digest in client.must("DEBUG", "DIGEST-VALUE", *keys)]


#: XINFO STREAM FULL fields that the format does not determine: the node layout, and fields that 7.0 lacks.
_LAYOUT = (b"radix-tree-keys", b"radix-tree-nodes", b"active-time", b"lag", *NEW_FIELDS)


def told(reply: Any) -> Any:
    """An XINFO reply without the fields that may legitimately differ."""
    if not isinstance(reply, list):
        return reply
    found, skip = [], False
    for item in reply:
        if skip:
            skip = False
        elif item in _LAYOUT or (isinstance(item, str) and item.encode() in _LAYOUT):
            skip = True
        else:
            found.append(told(item.encode() if isinstance(item, str) else item))
    return found


def test_every_payload_of_redis_is_restored_here_and_ours_there(oracle: Redis) -> None:
    kv = an_engine()
    with oracle.client() as client:
        fill(client.must)
        if not holds("digests have scores in few digits", oracle):
            client.must("DEL", *SCORED)
        keys = sorted(client.must("KEYS", "*"))
        for key in keys:
            kv("RESTORE", key, FAR if key == b"expires" else 0, client.must("DUMP", key), "ABSTTL")
        assert kv("DEBUG", "DIGEST-VALUE", *keys) == digests(client, *keys)
        for _, held in kv.db.items():
            if not isinstance(held, bytes):
                held.check()
        client.must("FLUSHALL")
        for key in keys:
            client.must("RESTORE", key, FAR if key == b"expires" else 0, payload_of(kv, key), "ABSTTL")
        assert digests(client, *keys) == kv("DEBUG", "DIGEST-VALUE", *keys)
        assert told(client.must("XINFO", "STREAM", "stream", "FULL")) == told(kv("XINFO", "STREAM", "stream", "FULL"))


def test_dump_payloads_restore_on_redis_and_back(oracle: Redis) -> None:
    kv, again = an_engine(), an_engine()
    fill(kv)
    if not holds("digests have scores in few digits", oracle):
        kv("DEL", *SCORED)
    with oracle.client() as client:
        keys = sorted(kv.db)
        for key in keys:
            client.must("RESTORE", key, FAR if key == b"expires" else 0, payload_of(kv, key), "ABSTTL")
        assert digests(client, *keys) == kv("DEBUG", "DIGEST-VALUE", *keys)
        for key in keys:
            again("RESTORE", key, FAR if key == b"expires" else 0, client.must("DUMP", key), "ABSTTL")
        assert again("DEBUG", "DIGEST") == kv("DEBUG", "DIGEST")
        assert told(again("XINFO", "STREAM", "stream", "FULL")) == told(kv("XINFO", "STREAM", "stream", "FULL"))


#: Payloads that are byte for byte those of redis-server, without compression and deleted entries.
SAME = """
    SET s hello
    SET n -70000
    RPUSH l a 1 -5 300 70000 ''
    SADD i 1 2 70000
    SADD s2 a
    ZADD z 1 a 2.5 b inf c -5000 d
    HSET h f v g 7
    XADD x 1-1 f v
    XADD x 1-2 f w
    XADD x 7-0 g w h v
    XGROUP CREATE x g 0
    DUMP s
    DUMP n
    DUMP l
    DUMP i
    DUMP s2
    DUMP z
    DUMP h
    DUMP x
    RESTORE s 0 abc
    RESTORE r 0 abc
    RESTORE r -1 abc
    RESTORE r x abc
    RESTORE r 0 abc REPLACE ABSTTL IDLETIME
    RESTORE r 0 abc IDLETIME 1 FREQ 1
    RESTORE r 0 abc IDLETIME -1
    RESTORE r 0 abc IDLETIME x
    RESTORE r 0 abc FREQ 256
    RESTORE r 0 abc FREQ -1
    RESTORE s x abc
    RESTORE s 0 abc WHAT
    RESTORE r
    RESTORE r 0
    DUMP
    DUMP none
    RESTORE r 0 '' REPLACE
"""


def test_payloads_and_errors_are_those_of_redis(oracle: Redis) -> None:
    assert differences(oracle, SAME) == []
    assert differences(oracle, SAME, resp3=True) == []


@pytest.mark.parametrize(
    "body",
    [
        b"\x00\x05hello",
        b"\x02\x00",
        b"\x02\x02\x01a\x01a",
        b"\x0b\x03abc",
        b"\x12\x01\x01\x00",
        b"\x12\x02\x01\x01a\x01\x00",
        b"\x12\x02\x01\x01a\x02\x00",
        b"",
    ],
)
@pytest.mark.parametrize("version", [1, 9, 10])
def test_restore_accepts_and_refuses_the_same_payloads(oracle: Redis, body: bytes, version: int) -> None:
    script = [[b"RESTORE", b"k", b"0", sealed(body, version)], [b"GET", b"k"]]
    assert differences(oracle, script) == []


# ---- files


def a_database(index: int) -> Database:
    """A database without keys."""
    return Database(index, bytearray(SLOT_COUNT))


def loaded(path: Path) -> list[Database]:
    """What a file holds."""
    databases = [a_database(index) for index in range(16)]
    loader = RdbLoader(Config(), databases.__getitem__, BEGIN, size=path.stat().st_size)
    with path.open("rb") as file:
        while chunk := file.read(10_000):
            loader.feed(chunk)
    loader.finish()
    assert loader.checked
    for database in databases:
        database.check()
    return databases


@pytest.fixture
def redis(redis_kind: type[Redis]) -> Iterator[Redis]:
    """A redis-server of the test's own, which saves to a file."""
    with redis_kind(**(SETTINGS | {"dbfilename": "test.rdb"})) as server:
        yield server


def saved(server: Server) -> tuple[Path, str]:
    """Let a server save; its file and its digest."""
    with server.client() as client:
        client.must("SAVE")
        return server.folder / "test.rdb", str(client.must("DEBUG", "DIGEST"))


def test_files_go_from_redis_to_us_and_back(redis: Redis, tmp_path: Path) -> None:
    with redis.client() as client:
        fill(client.must)
        if not holds("digests have scores in few digits", redis):
            client.must("DEL", *SCORED)
        client.must("SELECT", 3)
        client.must("SET", "elsewhere", "x")
        client.must("FUNCTION", "LOAD", "#!lua name=m\nredis.register_function('f', function() return 1 end)")
    path, digest = saved(redis)
    databases = loaded(path)
    assert digest_all(databases).hex() == digest
    assert redis.terminate() == 0
    for compressed in (True, False):
        config = Config()
        config.rdbcompression = compressed
        config.rdbchecksum = compressed
        with path.open("wb") as file:
            file.writelines(Snapshot(databases, config, BEGIN, [(b"redis-ver", b"7.4.0")]))
        with redis.restart().client() as client:
            assert str(client.must("DEBUG", "DIGEST")) == digest
            assert client.must("DEBUG", "RELOAD") == "OK"  # and it can write again what it got from us
            assert str(client.must("DEBUG", "DIGEST")) == digest


def test_a_file_with_the_last_use_of_keys_is_read_by_redis(redis: Redis) -> None:
    config = Config()
    config.set([(b"maxmemory-policy", b"allkeys-lru")])
    database = a_database(0)
    database.put(b"a", b"b")
    path, _ = saved(redis)
    redis.terminate()
    path.write_bytes(b"".join(Snapshot([database], config, 500_000)))
    with redis.restart().client() as client:
        client.must("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
        assert int(client.must("OBJECT", "IDLETIME", "a")) >= 500


def test_elements_that_servers_disagree_on_are_written_so_that_all_read_them(oracle: Redis, valkey: Valkey) -> None:
    """The back-length of a 16383-byte listpack element takes three bytes before Redis 8.8, and two since."""
    kv = an_engine()
    word = "q" * (16383 - 5)
    for option in ("hash-max-listpack-value", "zset-max-listpack-value"):
        kv("CONFIG", "SET", option, 20000)
    kv("CONFIG", "SET", "list-max-listpack-size", -5)
    kv("RPUSH", "l", "a", word, "b")
    kv("HSET", "h", "f", word)
    kv("ZADD", "z", 1, word)
    for server in (oracle, valkey):
        with server.client() as client:
            for key in (b"l", b"h", b"z"):
                client.must("RESTORE", key, 0, payload_of(kv, key))
                kv("RESTORE", "back", 0, client.must("DUMP", key), "REPLACE")
                assert kv("DEBUG", "DIGEST-VALUE", "back") == kv("DEBUG", "DIGEST-VALUE", key) == digests(client, key)


@pytest.mark.extended
@pytest.mark.parametrize("length", [16_378, 2_097_146])
def test_a_stream_with_such_an_element_is_read_or_refused(length: int, valkey: Valkey) -> None:
    kv, word = an_engine(), b"q" * length
    for entry in (("f", "a"), ("f", word), (word, "b"), ("f", "c")):
        kv("XADD", "s", "*", *entry)
    stream, entries = kv.engine.keys.databases.open(0).get(b"s"), kv.raw("XRANGE", "s", "-", "+")

    def restores(server: Server, payload: bytes) -> bool:
        with server.client() as client:
            if client("RESTORE", "s", 0, payload, "REPLACE") != "OK":
                return False
            assert len(client.must("XRANGE", "s", "-", "+")) == len(client.must("XREVRANGE", "s", "+", "-")) == 4
            kv("RESTORE", "back", 0, client.must("DUMP", "s"), "REPLACE")
        return kv.raw("XRANGE", "back", "-", "+") == entries

    with Redis88() as newest, Redis() as oldest:
        assert restores(newest, payload_of(kv, b"s"))
        assert not restores(oldest, payload_of(kv, b"s"))
        assert restores(oldest, dump_packed(stream, Packing.of(Config(), long_back_lengths=True)))
    assert restores(valkey, dump_packed(stream, Packing.of(Config(), valkey=True)))


def test_redis_check_rdb_finds_our_files_sound(tmp_path: Path) -> None:
    kv = an_engine()
    fill(kv)
    path = tmp_path / "test.rdb"
    path.write_bytes(b"".join(Snapshot(kv.engine.keys.databases, Config(), BEGIN)))
    checker = shutil.which("redis-check-rdb")
    if checker is None:
        pytest.fail("redis-check-rdb is not installed (Debian package: redis-tools)")
    done = subprocess.run([checker, str(path)], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout
    assert "RDB looks OK" in done.stdout


#: Valkey's digests include field TTLs, and format scores differently.
_OTHER_DIGESTS = (b"timed", *SCORED)


@pytest.mark.extended
def test_files_and_payloads_of_valkey_are_read() -> None:
    with Valkey(**(SETTINGS | {"dbfilename": "test.rdb"})) as server, server.client() as client:
        fill(client.must)
        client.must("HSET", "timed", "f", "v", "g", "w")
        client.must("HPEXPIREAT", "timed", FAR // 2, "FIELDS", 1, "f")
        path, _ = saved(server)
        [database, *_] = loaded(path)
        keys = sorted(client.must("KEYS", "*"))
        plain = [key for key in keys if key not in _OTHER_DIGESTS]
        assert sorted(database) == keys
        expected = digests(client, *plain)
        assert [digest_value(database, key, database.get(key)).hex() for key in plain] == expected
        scores = [client.must("ZRANGE", key, 0, -1, "WITHSCORES") for key in ("zset", "long zset")]

        kv = an_engine()
        for key in keys:
            kv("RESTORE", key, FAR if key == b"expires" else 0, client.must("DUMP", key), "ABSTTL")
        assert kv("DEBUG", "DIGEST-VALUE", *plain) == expected
        assert kv("HPEXPIRETIME", "timed", "FIELDS", 2, "f", "g") == [FAR // 2, -1]
        timed = database.get(b"timed")
        assert timed is not None
        assert (timed.expiry(b"f"), timed.expiry(b"g")) == (FAR // 2, None)

        client.must("FLUSHALL")
        for key in keys:
            if key != b"timed":  # Valkey does not read the form of Redis 7.4
                client.must("RESTORE", key, FAR if key == b"expires" else 0, payload_of(kv, key), "ABSTTL")
        assert digests(client, *plain) == expected
        assert [client.must("ZRANGE", key, 0, -1, "WITHSCORES") for key in ("zset", "long zset")] == scores
