"""DUMP payloads: those of Redis Stack, other encodings, and damaged ones."""

from pathlib import Path
from random import Random

import pytest

from shardkv.module import Writer
from shardkv.persist.rdb.module_codec import module_id
from shardkv.persist.rdb.payload import sealed
from tests.support.engine_client import EngineClient
from tests.support.recordings import Scenario, load, to_bytes
from tests.types.json import examples

SAMPLES = load(Path(__file__).with_name("payloads.jsonl.gz"))
FOOTER = 10


def body(version: int, *fields: bytes | float) -> bytes:
    parts = [b"\x07", module_id("ReJSON-RL", version)]
    out = Writer(parts)
    for field in fields:
        if isinstance(field, bytes):
            out.text(field)
        elif isinstance(field, int):
            out.signed(field)
        else:
            out.real(field)
    return b"".join(parts) + b"\0"


TEXT = b'{"a":[null,"x",1.5,-2,true]}'
OTHERS = [
    body(0, 32, 1, 128, b"a", 64, 5, 1, 2, b"x", 4, 1.5, 8, -2, 16, b"1"),
    body(4, bytes.fromhex("a1 6161 85 f6 6178 f93e00 21 f5")),
    body(2, TEXT, 0),
    body(2, TEXT, 1, b"", b""),
]


@pytest.mark.parametrize("sample", SAMPLES, ids=lambda sample: sample["name"])
def test_payloads_of_redis_load_and_are_saved_with_the_same_fields(kv: EngineClient, sample: Scenario) -> None:
    kv("RESTORE", "j", 0, bytes.fromhex(sample["dump"]))
    assert [kv.raw(*words) for words in sample["reads"]] == to_bytes(sample["replies"])
    kv("CONFIG", "SET", "rdbcompression", "no")
    assert kv("DUMP", "j")[:-FOOTER] == body(3, sample["fields"][0][1].encode())


@pytest.mark.parametrize("other", OTHERS, ids=range(4))
def test_other_encodings_load_too(kv: EngineClient, other: bytes) -> None:
    kv("RESTORE", "j", 0, sealed(other))
    assert kv("JSON.GET", "j") == TEXT.decode()


def test_typed_arrays_load_with_the_digits_of_their_precision(kv: EngineClient) -> None:
    cbor = bytes.fromhex("84 d848 42 ff01 d854 42 cd34 d855 44 9a99993e da00010000 42 9a3e")
    kv("RESTORE", "j", 0, sealed(body(4, cbor)))
    assert kv("JSON.GET", "j") == "[[-1,1],[0.3],[0.3],[0.3]]"


def test_a_damaged_payload_is_refused_or_gives_a_valid_document(kv: EngineClient, rng: Random) -> None:
    invalid = [body(3, b"[" * 9999), body(3, b"[1]]"), body(0, *[64, 1] * 9999), body(0, 64, 1 << 60), body(5, b"1")]
    bodies = [*OTHERS, *(bytes.fromhex(sample["dump"])[:-FOOTER] for sample in SAMPLES)]
    for damaged in invalid + [b"\x07" + examples.damaged(rng, rng.choice(bodies)[1:]) for _ in range(1000)]:
        kv("JSON.SET", "j", "$", '"old"')
        reply = kv.raw("RESTORE", "j", 0, sealed(damaged), "REPLACE")
        if reply == b"+OK\r\n" and damaged not in invalid:
            assert kv("JSON.SET", "again", "$", kv("JSON.GET", "j")) == "OK"
        else:
            assert reply.startswith(b"-ERR Bad data format"), damaged
            assert kv("JSON.GET", "j") == '"old"'
