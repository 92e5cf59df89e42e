"""DUMP payloads of Redis Stack, and damaged ones."""

from pathlib import Path
from random import Random

import pytest

from shardkv.persist.rdb.module_codec import Writer, module_id
from shardkv.persist.rdb.payload import dump, sealed
from shardkv.types.timeseries.aggregation import NAMES
from shardkv.types.timeseries.payload import write
from shardkv.types.timeseries.samples import pack
from tests.support.engine_client import EngineClient
from tests.support.recordings import Scenario, load, to_bytes
from tests.types.timeseries.asking import ask, with_default_policy

PAYLOADS = load(Path(__file__).with_name("payloads.jsonl.gz"))


def with_rules(client: EngineClient, key: bytes) -> bytes:
    """The payload that MIGRATE would send."""
    return dump(client.engine.context.peek(key), client.engine.config, key, whole=True)


def with_every_rule() -> EngineClient:
    client = EngineClient()
    ask(client, "CONFIG SET rdbcompression no; TS.CREATE s CHUNK_SIZE 48 DUPLICATE_POLICY last LABELS a b")
    for name in map(bytes.decode, NAMES.values()):
        ask(client, f"TS.CREATE {name} LABELS a b; TS.CREATERULE s {name} AGGREGATION {name} 10 3")
    for time in range(1, 40, 2):
        client("TS.ADD", "s", time, time % 11 / 3)
    return client


@pytest.mark.parametrize("sample", PAYLOADS, ids=lambda sample: sample["name"])
def test_a_payload_of_redis_is_restored_and_written_alike(sample: Scenario) -> None:
    restored, built, payload = EngineClient(), EngineClient(), bytes.fromhex(sample["dump"])
    restored("RESTORE", sample["key"], 0, payload)
    for words in to_bytes(sample["cmds"]):
        built(*words)
    written = built("DUMP", sample["key"])
    assert restored("DUMP", sample["key"]) == written
    if not sample["name"].startswith("uncompressed"):  # there, Redis leaves uninitialized memory behind the samples
        assert written == payload
    assert [restored.raw(*words) for words in to_bytes(sample["reads"])] == list(
        map(with_default_policy, to_bytes(sample["replies"]))
    )


@pytest.mark.parametrize("last", ["40 1", "40 nan", "44 nan"])
def test_open_buckets_of_every_aggregation_survive_a_payload(last: str) -> None:
    kept, moved = with_every_rule(), with_every_rule()
    for client in (kept, moved):
        ask(client, f"TS.ADD s {last}")
    moved("RESTORE", "s", 0, with_rules(moved, b"s"), "REPLACE")
    requests = "TS.MADD s 54 2.5 s 70 1; TS.MRANGE - + LATEST FILTER a=b"
    assert ask(moved, requests) == ask(kept, requests)


@pytest.mark.parametrize("seed", range(3))
def test_a_damaged_payload_is_refused_or_gives_a_usable_series(seed: int) -> None:
    random, client, refusals = Random(seed), with_every_rule(), 0
    ask(client, "TS.ADD u 1 1 UNCOMPRESSED CHUNK_SIZE 48; TS.ADD u 5 2")
    originals = [with_rules(client, b"s"), client("DUMP", "s"), client("DUMP", "u")]
    for _ in range(200):
        payload = bytearray(random.choice(originals))
        at = random.randrange(9, len(payload) - 10)
        huge = b"\x81" + random.choice((2**63 - 1, 2**63, 2**64 - 1, 2**32)).to_bytes(8)
        payload[at : at + 1] = random.choice((b"", b"\0", b"\1", random.randbytes(1), huge))
        if (reply := client.raw("RESTORE", "s", 0, sealed(bytes(payload[:-10])), "REPLACE")) != b"+OK\r\n":
            assert reply.startswith(b"-ERR Bad data format")
            refusals += 1
            continue
        for request in ("TS.ADD s 60 1", "TS.ADD s 4 1", "TS.DEL s 9 70", "TS.INFO s DEBUG", "TS.RANGE s - +"):
            assert b"failed with" not in client.raw(*request.split())
        client("RESTORE", "s", 0, with_rules(client, b"s"), "REPLACE")
    assert 0 < refusals < 200


@pytest.mark.parametrize("version", [0, 2, 5, 9])
def test_other_versions_of_the_layout_are_read(version: int) -> None:
    parts = [b"\x07", module_id("TSDB-TYPE", version)]
    for versions, layout, *fields in (
        (range(10), "suu", b"s", 0, 48),
        (range(2, 10), "uuduu", 1, 5, 2.0, 1, 0),
        (range(3, 10), "u", 0),
        (range(8, 10), "ud", 0, 0.0),
        (range(10), "uusu", 0, 1, b"d", 10),  # no labels; a rule
        (range(6, 10), "u", 0),
        (range(10), "uu", 3, 0),
        (range(9, 10), "u", 1),
        (range(10), "d", 2.0),
        (range(3, 7), "u", 0),
        (range(2), "uud", 1, 5, 2.0),  # the sample
        (range(2, 10), "uuuus", 1, 5, 1, 16, pack([(5, 2.0)])),
    ):
        if version in versions:
            write(Writer(parts), layout, *fields)
    client = EngineClient()
    ask(client, "TS.CREATE s; TS.CREATE d; TS.CREATERULE s d AGGREGATION sum 10")
    client("RESTORE", "s", 0, sealed(b"".join(parts) + b"\0"), "REPLACE")
    assert ask(client, "TS.GET s") == [5, "2"]
    assert ask(client, "TS.MADD s 6 1 s 10 0; TS.GET d") == [0, "3"]
