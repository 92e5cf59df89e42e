"""After any history an index equals a rebuilt one, and finds what a plain filter over the documents finds."""

import json
from random import Random
from typing import Any

import pytest

from shardkv.testing import check_module
from shardkv.types.search import backlog, index
from shardkv.types.search.fields import numbers
from shardkv.types.search.query import hits
from shardkv.types.search.query.scorers import SCORERS
from shardkv.types.search.results import ordering
from shardkv.types.search.service import Indexes
from shardkv.types.search.tables import column
from shardkv.types.search.text import postings, vocabulary
from tests.support.engine_client import EngineClient, encode_words
from tests.support.recordings import Player

from . import corpus


@pytest.fixture(autouse=True)
def _small_blocks(monkeypatch: pytest.MonkeyPatch) -> None:
    """A few dozen documents already split blocks, fill batches and start sweeps."""
    monkeypatch.setattr(postings, "_BLOCK_BYTES", 32)
    monkeypatch.setattr(vocabulary, "_BLOCK_TERMS", 4)
    monkeypatch.setattr(column, "_DENSE", 6)
    monkeypatch.setattr(numbers, "_BLOCK_ENTRIES", 6)
    monkeypatch.setattr(index, "_SWEEP_THRESHOLD", 3)
    monkeypatch.setattr(backlog, "_SLICE", 1e-7)
    monkeypatch.setattr(backlog, "_LONG_SLICE", 1e-7)
    monkeypatch.setattr(ordering, "_BATCH", 7)
    monkeypatch.setattr(hits, "_SLICE_WORK", 1)
    monkeypatch.setattr(hits, "_SMALLEST_BATCH", 9)


def _change(rng: Random) -> list[Any]:
    key, other = (f"{rng.choice('dddx')}{rng.randrange(30)}" for _ in range(2))
    fields, field = corpus.document(rng), rng.choice(list(corpus.TYPES))
    if rng.random() < 0.5:
        return corpus.hset(key, fields) if rng.random() < 0.7 else ["JSON.SET", key, "$", json.dumps(fields)]
    if rng.random() < 0.01:
        return ["SWAPDB", 0, 1]
    lines = (
        f"DEL {key} {other};UNLINK {key};SET {key} v;MSET {key} v;SETEX {key} 1 v;GETDEL {key};SUNIONSTORE {key} none;"
        f"RENAME {key} {other};COPY {key} {other} REPLACE;MOVE {key} 1;PEXPIRE {key} 400;EXPIRE {key} -1;PERSIST {key};"
        f"HDEL {key} {field};HINCRBY {key} n 2;HINCRBYFLOAT {key} m 0.5;HSETNX {key} body fox;HSET {key} n bad;"
        f"HMSET {key} tags b;HPEXPIRE {key} 300 FIELDS 1 body;HPERSIST {key} FIELDS 1 body;"
        f"HGETDEL {key} FIELDS 1 {field};HSETEX {key} PX 200 FIELDS 1 m 3;JSON.DEL {key} $.{field};"
        f"JSON.NUMINCRBY {key} $.n 1;JSON.SET {key} $.m 4;JSON.CLEAR {key} $;"
        f"EVAL redis.call('HSET',KEYS[1],'body','red') 1 {key}"
    )
    return rng.choice(lines.split(";")).split()


def _answers(client: EngineClient, name: str, seed: int) -> list[Any]:
    rng = Random(seed)
    answers = [client("FT.TAGVALS", name, "tags")]
    for text in ["*", *(corpus.query(rng)[0] for _ in range(10))]:
        options = f"NOCONTENT WITHSCORES WITHSORTKEYS SORTBY {rng.choice(['n', 'title'])} LIMIT 0 99 DIALECT 2"
        total, *rows = client("FT.SEARCH", name, text, *options.split(), "SCORER", rng.choice(list(SCORERS)))
        answers.append((text, total, sorted(zip(rows[::3], rows[1::3], rows[2::3], strict=True))))
    return answers


@pytest.mark.parametrize("fast_path", [False, True], ids=["plain", "fast_path"])
@pytest.mark.parametrize("seed", [1, 2, *(pytest.param(seed, marks=pytest.mark.long) for seed in range(3, 30))])
def test_an_index_equals_a_rebuilt_one_after_any_history(seed: int, fast_path: bool) -> None:
    rng, player = Random(seed), Player(fast_path=fast_path)
    client, services = player.client, player.client.engine.keys.services
    for on in ("HASH", "JSON"):
        client(*corpus.create(on, on))
    for turn in range(6):
        for _ in range(150):
            player.ask(encode_words(_change(rng)))
            client.wait(rng.randrange(10))
            services.step(lambda: rng.random() < 0.15)  # writes fall between the slices of scans and sweeps
        for on in ("HASH", "JSON"):
            client(*corpus.create("rebuilt", on))
            assert _answers(client, on, turn) == _answers(client, "rebuilt", turn)
            client("FT.DROPINDEX", "rebuilt")


@pytest.mark.parametrize("seed", range(3))
def test_queries_find_and_sort_what_the_model_does(seed: int) -> None:
    rng, client = Random(seed), EngineClient()
    client(*corpus.create("i"))
    stored: dict[str, corpus.Fields] = {}
    for _ in range(120):
        key = f"d{rng.randrange(60)}"
        stored[key] = stored.pop(key, {}) | corpus.document(rng)
        client(*corpus.hset(key, stored[key]))
        text, matches = corpus.query(rng)
        field, direction, count = rng.choice(["n", "m", "title"]), rng.choice([1, -1]), rng.choice([3, 99])
        found = [key for key, fields in stored.items() if matches(fields)]
        ranked = sorted((key for key in found if field in stored[key]), key=lambda key: stored[key][field])[::direction]
        ranked += [key for key in found if field not in stored[key]][::direction]
        options = f"VERBATIM NOCONTENT SORTBY {field} {'ASC' if direction > 0 else 'DESC'} LIMIT 0 {count} DIALECT 2"
        assert client("FT.SEARCH", "i", text, *options.split()) == [len(found), *ranked[:count]], text


def test_an_emptied_index_gives_all_its_memory_back() -> None:
    rng, client = Random(1), EngineClient()
    client(*corpus.create("i"))
    for number in range(300):
        client(*corpus.hset(f"d{number % 50}", corpus.document(rng)))
        assert client.engine.keys.services.get(Indexes).memory() > 0
    client("DEL", *client("KEYS", "*"))
    assert client.engine.keys.services.get(Indexes).indexes[b"i"].memory() == 0


def test_search_passes_the_checks() -> None:
    requests = [
        " ".join(corpus.create("i")),
        "HSET d1 title 'red fox' tags a n 1 at 1,1",
        "FT.ALTER i SCHEMA ADD more TEXT PHONETIC dm:en",
        "FT.ALIASADD other i",
        "FT.ALIASUPDATE third i",
        "FT.ALIASDEL third",
        "FT.SYNUPDATE i g fox vixen",
        "FT.SYNDUMP i",
        "FT.SEARCH other vixen WITHSCORES SLOP 1 SUMMARIZE FRAGS 1 LEN 2 RETURN 1 title SORTBY n LIMIT 0 5",
        "FT.SEARCH i * FILTER n 0 2 GEOFILTER at 1 1 5 km",
        "FT.EXPLAIN i fox",
        "FT.TAGVALS i tags",
        "FT.ADD i d2 1 FIELDS title box",
        "FT.GET i d2",
        "FT.DEL i d2",
        "FT.CREATE j PREFIX 1 d SCHEMA n NUMERIC",
        "FT.DROPINDEX j DD",
    ]
    check_module("search", requests)
