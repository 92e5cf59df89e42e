"""Snapshots and AOFs of Valkey 9.2. They are constructed from the description of the format."""

import re
import sys
from compression import zstd
from io import BytesIO
from pathlib import Path

import hiredis
import lz4.frame
import pytest
from shardkv_cli.exits import Failure
from shardkv_cli.live.snapshot import Restores

from shardkv.config import Config
from shardkv.engine.replication.aof_replay import Replay, ReplayFault
from shardkv.persist.aof.records import encode
from shardkv.persist.rdb.faults import RdbFault
from shardkv.persist.rdb.primitives import plain_string
from shardkv.persist.rdb.reader import RdbReader
from tests.support.backup_clusters import admin, lone_cluster
from tests.support.engine_client import EngineClient
from tests.support.fake_primary import FakePrimary, greet, until_closed
from tests.support.processes import Node, wait_for

pytestmark = pytest.mark.wire

CODECS = {
    "lz4": lambda data: b"VCS\1\1\0\1" + lz4.frame.compress(data, content_checksum=True),
    "zstd": lambda data: b"VCS\1\2\0\1" + zstd.compress(data, options={zstd.CompressionParameter.checksum_flag: 1}),
}
KEY = b"\0\1k\1v"
PATH_HASH = b"\x17\4tree\1\1p\1\1f\1v"
WRITES = [b"INCREX n NX BYINT 2", b"INCREX n XX", b"SET k w IFNE x", b"SET d 1", b"DELEX d IFNE 2", b"MOVE n 1 REPLACE"]


def snapshot(*records: bytes) -> bytes:
    return b"VALKEY081\xfe\0" + b"".join(records) + b"\xff" + bytes(8)


def keys_in(data: bytes, step: int = 1 << 20) -> dict[bytes, bytes]:
    reader = RdbReader(Config(), len(data))
    events = [event for at in range(0, len(data), step) for event in reader.feed(data[at : at + step])]
    return {event[0]: event[1] for event in (*events, *reader.finish()) if isinstance(event, tuple)}


def has_the_writes(node: Node) -> bool:
    with node.client() as client:
        found = [client("MGET", "k", "d", "n"), client("SELECT", 1), client("GET", "n")]
    return found == [[b"w", None, None], "OK", b"3"]


@pytest.mark.parametrize("codec", CODECS)
@pytest.mark.parametrize("step", [1, 5, 1 << 20])
def test_a_compressed_file_is_read_however_it_is_cut(codec: str, step: int) -> None:
    long = b"x" * 700_000
    data = CODECS[codec](snapshot(KEY, b"\0\4long" + plain_string(long)))
    assert keys_in(data + b"ignored", step) == {b"k": b"v", b"long": long}


@pytest.mark.parametrize("codec", CODECS)
def test_a_damaged_or_unknown_compressed_file_is_refused(codec: str) -> None:
    data = CODECS[codec](snapshot(KEY))
    damaged = [data[:at] + bytes((data[at] ^ 0x48,)) + data[at + 1 :] for at in range(len(data))]
    for wrong in (*damaged, *(data[:end] for end in range(len(data))), CODECS[codec](data)):
        with pytest.raises(RdbFault):
            keys_in(wrong)


def test_a_missing_library_is_named(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "lz4.frame", None)
    with pytest.raises(RdbFault, match=r"LZ4.*shardkv\[compression\]"):
        keys_in(CODECS["lz4"](snapshot(KEY)))


def test_a_node_runs_the_writes_between_the_keys(tmp_path: Path) -> None:
    expired = b"\xfc" + (1).to_bytes(8, "little") + b"\0\3old\1v"
    writes = [b"\xf2" + encode([line.split()]) for line in (b"MULTI", *WRITES, b"PERSIST old", b"EXEC")]
    (tmp_path / "dump.rdb").write_bytes(CODECS["zstd"](snapshot(KEY, expired, *writes, b"\0\4last\1v")))
    with Node(dir=str(tmp_path)) as node, node.client() as client:
        assert has_the_writes(node)
        assert [client("MGET", "old", "last"), client("DBSIZE")] == [[b"v", b"v"], 3]
    with pytest.raises(RdbFault, match="start a node on this file"):
        keys_in(snapshot(*writes))


def test_an_aof_with_a_compressed_base_is_loaded(tmp_path: Path) -> None:
    (folder := tmp_path / "appendonlydir").mkdir()
    base, rest = "appendonly.aof.1.base.rdb", "appendonly.aof.1.incr.aof"
    (folder / base).write_bytes(CODECS["lz4"](snapshot(KEY, b"\xfe\1\0\1n\1x")))
    (folder / rest).write_bytes(encode(map(bytes.split, WRITES)))
    (folder / "appendonly.aof.manifest").write_text(f"file {base} seq 1 type b\nfile {rest} seq 1 type i\n")
    with Node(dir=str(tmp_path), appendonly="yes") as node:
        assert has_the_writes(node)


def test_a_replica_follows_and_keeps_its_data_when_a_path_hash_comes() -> None:
    def say(sock, number):
        greet(sock)
        data = snapshot(KEY, PATH_HASH * bool(number))
        sock.sendall(b"+FULLRESYNC %b 0\r\n$%d\r\n%b" % (b"a" * 40, len(data), data))
        sock.sendall(encode(map(bytes.split, (*WRITES, b"PHSET tree p FIELDS 1 f v"))))
        until_closed(sock)

    with FakePrimary(say) as primary, Node(replicaof=["127.0.0.1", primary.port]) as node:
        wait_for(lambda: "shardkv does not have, in the key b'tree'" in node.log_path.read_text(), 30)
        assert has_the_writes(node)


def test_an_import_names_a_path_hash_before_it_copies_a_key() -> None:
    assert [portion[:2] for portion in Restores(BytesIO(snapshot(KEY)))] == [(0, [b"k"])]
    with pytest.raises(Failure, match=r"path hash.*tree"):
        next(iter(Restores(BytesIO(snapshot(KEY, PATH_HASH)))))


def test_an_import_by_keys_names_a_path_hash_before_it_moves_one() -> None:
    replies = {
        b"INFO": b"$20\r\nvalkey_version:9.2.0\r\n",
        b"SCAN 0": b"*2\r\n$1\r\n7\r\n*1\r\n$1\r\nk\r\n",
        b"SCAN 7": b"*2\r\n$1\r\n0\r\n*1\r\n$4\r\ntree\r\n",
        b"TYPE k": b"+string\r\n",
        b"TYPE tree": b"+pathhash\r\n",
        b"DUMP tree": b"$1\r\n\x17\r\n",
    }
    commands = set()

    def say(sock, number):
        reader = hiredis.Reader()
        while data := sock.recv(4096):
            reader.feed(data)
            while words := reader.gets():
                commands.add(words[0])
                sock.sendall(replies.get(b" ".join(words[:2]), b"+OK\r\n"))

    with FakePrimary(say) as valkey, lone_cluster() as node:
        done = admin("import", f"127.0.0.1:{node.port}", "--from", f"127.0.0.1:{valkey.port}", "--yes")
    assert re.search(r"tree.* is a path hash.*nothing was changed", done.output)
    assert (done.exit_code, commands - {b"CLIENT", b"PING"}) == (1, {b"INFO", b"SCAN", b"TYPE", b"DUMP"})


def test_an_import_by_keys_needs_no_type_or_dump_on_an_earlier_valkey(valkey) -> None:
    with valkey.client() as source, lone_cluster() as node, node.client() as target:
        source("SET", "k", "v")
        source("ACL", "SETUSER", "mover", "on", ">secret", "~*", "+@all", "-type", "-dump")
        try:
            url = f"redis://mover:secret@127.0.0.1:{valkey.port}"
            done = admin("import", f"127.0.0.1:{node.port}", "--from", url, "--yes")
        finally:
            source("ACL", "DELUSER", "mover")
        assert (done.exit_code, target("GET", "k")) == (0, b"v"), done.output


def test_an_aof_names_a_path_hash() -> None:
    with pytest.raises(ReplayFault, match="'tree' is a path hash"):
        Replay(EngineClient().engine).feed([[b"PHSET", b"tree", b"p"]])
