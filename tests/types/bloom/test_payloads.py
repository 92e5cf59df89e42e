"""Payloads and chunks: those of Redis Stack, round trips, and damaged ones."""

from pathlib import Path
from random import Random
from struct import pack

import pytest
from shardkv_cli.live.marks import same

from shardkv.persist.rdb.module_codec import module_id
from shardkv.persist.rdb.payload import sealed
from shardkv.types.bloom import chunks
from tests.support.engine_client import EngineClient, decode
from tests.support.recordings import Player, Scenario, load, same_reply, to_bytes
from tests.types.bloom.workload import KEYS, using, workload

SAMPLES = load(Path(__file__).parent / "recordings" / "payloads.jsonl.gz")
FOOTER = 10  #: bytes of version and checksum
PREFIXES = {"bf": "BF", "cf": "CF", "cms": "CMS", "topk": "TOPK", "td": "TDIGEST"}
EXTREMES = [pack("<d", float(text)) for text in ("nan", "inf", "1.7e308", "-1", "0", "5e-324", "9.2e18")] + [
    b"\xff" * 8
]


def dump(kv: EngineClient, key: str) -> bytes:
    return bytes(decode(kv.raw("DUMP", key)) or b"")


@pytest.mark.parametrize("sample", SAMPLES, ids=lambda sample: f"{sample['type']} {sample['name']}")
def test_payloads_of_redis_stack_are_restored(sample: Scenario) -> None:
    kv, made = EngineClient(), EngineClient()
    kv("RESTORE", sample["key"], 0, bytes.fromhex(sample["dump"]))
    for words, reply in zip(to_bytes(sample["reads"]), to_bytes(sample["replies"]), strict=True):
        if sample["name"] == "one value" and b"nan" in reply:  # Redis Stack has lost the value
            assert b"nan" not in kv.raw(*words)
        else:
            assert same_reply(reply, kv.raw(*words)), words
    assert same(bytes.fromhex(sample["dump"]), dump(kv, sample["key"]))  # how a live import compares them
    made.pipeline(*to_bytes(sample["cmds"]))
    if sample["name"] != "small table":  # its counts decay at random
        assert dump(made, sample["key"]) == dump(kv, sample["key"])


def test_an_import_compares_unknown_types_by_their_fields() -> None:
    start = b"\x07" + module_id("not-known", 1) + b"\x05"
    as_text, as_integer, other = (sealed(start + string + b"\0") for string in (b"\x017", b"\xc0\x07", b"\x018"))
    assert same(as_text, as_integer)
    assert not same(as_text, other)


def test_restored_and_copied_values_continue_identically(seed: int) -> None:
    kv, restored = EngineClient(), EngineClient()
    kv.pipeline(*workload(seed, 500))
    for key in kv("KEYS", "*"):
        restored("RESTORE", "moved", 0, dump(kv, key), "REPLACE")
        restored("COPY", "moved", key)
    for words in using(Random(seed), 500):
        assert restored.raw(*words) == kv.raw(*words), words


@pytest.mark.parametrize("prefix", ["BF", "CF"])
def test_a_filter_is_rebuilt_from_its_chunks(prefix: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(chunks, "CHUNK_BYTES", 100)
    kv = EngineClient()
    kv(f"{prefix}.INSERT", "from", "ITEMS", *range(3000))
    iterator, data = decode(kv.raw(f"{prefix}.SCANDUMP", "from", 0))
    while iterator:
        kv(f"{prefix}.LOADCHUNK", "to", iterator, data)
        iterator, data = decode(kv.raw(f"{prefix}.SCANDUMP", "from", iterator))
    assert dump(kv, "to") == dump(kv, "from")


def damage(rng: Random, data: bytes) -> bytes:
    """Change, remove or insert a few bytes, mostly among the fields at the start."""
    at = rng.randrange(min(len(data), rng.choice([30, 90, len(data)])))
    extreme = rng.choice(EXTREMES)
    new, replaced = rng.choice([(rng.randbytes(1), 1), (b"\0", 1), (extreme, 8), (b"\x81" + extreme, 1), (b"", 3)])
    return data[:at] + new + data[at + replaced :]


@pytest.mark.parametrize("rounds", [1500, pytest.param(100_000, marks=pytest.mark.long)])
def test_damaged_data_are_refused_or_give_a_usable_value(seed: int, rounds: int) -> None:
    rng, player = Random(seed), Player(fast_path=True)
    kv = player.client
    kv("CONFIG", "SET", "rdbcompression", "no", "bf-max-value-size", "1mb")
    kv.pipeline(*workload(seed, 300))
    payloads = {key: dump(kv, key)[:-FOOTER] for key in KEYS if kv("EXISTS", key)}
    headers = {key: decode(kv.raw(f"{key[3:-1]}.SCANDUMP", key, 0))[1] for key in KEYS[:4] if key in payloads}
    refused = 0
    for key in rng.choices(list(payloads), k=rounds):
        kv("FLUSHALL")
        prefix = PREFIXES[key[3:-1]]
        if headers.get(key) and rng.random() < 0.5:
            replies = [kv.raw(f"{prefix}.LOADCHUNK", key, 1, damage(rng, headers[key]))]
        else:
            replies = [kv.raw("RESTORE", key, 0, sealed(damage(rng, payloads[key])))]
        if replies[0].startswith(b"-"):
            refused += 1
            assert kv("DBSIZE") == 0
        else:
            replies += map(player.ask, using(rng, 12, prefix))
            assert kv("RESTORE", "again", 0, dump(kv, key)) == "OK"
        assert not [entry for entry in kv.world.asked if entry[0] == "log"], replies  # no exception was logged
        kv.world.asked.clear()
    assert rounds // 10 < refused < rounds
