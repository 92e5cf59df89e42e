"""Other clients are served in the middle of long commands, and what they write there is respected."""

import json
from collections.abc import Callable
from shlex import split
from typing import Any

import pytest

from shardkv.errors import ReplyError
from shardkv.state.mode import Mode
from shardkv.state.modules import stepped_command
from shardkv.types.search import backlog, documents
from shardkv.types.search.commands import definitions
from shardkv.types.search.query import hits
from shardkv.types.search.results import info
from shardkv.types.search.text import loops
from tests.support.engine_client import EngineClient

_POLYGON = f"POLYGON(({','.join(f'{x} {x * x}' for x in range(300))}))"


@pytest.fixture
def client(monkeypatch: pytest.MonkeyPatch) -> EngineClient:
    """Of an engine that takes every chance to interrupt a command."""
    client = EngineClient()
    client("FT.CREATE", "i", "FILTER", "@n>=0", "SCHEMA", "n", "NUMERIC", "c", "TAG", "s", "GEOSHAPE", "FLAT")
    for n in range(60):
        client("HSET", f"k{n}", "n", n)
    client("FT.INFO", "i")
    client.engine.keys.services.scheduler = lambda: None
    monkeypatch.setattr(stepped_command, "SLICE_SECONDS", 0)
    monkeypatch.setattr(backlog, "_SLICE", 1e-7)
    monkeypatch.setattr(definitions, "_DELETED_AT_ONCE", 4)
    return client


def _slices_until(client: EngineClient, reached: Callable[[], Any]) -> int:
    for count in range(10_000):
        if reached():
            return count
        client.wait(1)
    raise AssertionError("the command does not end")


def _reply(client: EngineClient, *words: Any) -> bytes:
    if words:
        client.send(*words)
    _slices_until(client, lambda: client.session.out)
    return client.taken()


@pytest.mark.parametrize("command", ["FT.SEARCH", "FT.AGGREGATE", "FT.EXPLAIN", "FT.SPELLCHECK"])
@pytest.mark.parametrize("query", ["x " * 2000, "@c:{" + "x|" * 1000], ids=["words", "tags"])
def test_a_long_query_is_parsed_in_slices(client: EngineClient, command: str, query: str) -> None:
    client.send(command, "i", query + ")")
    assert _slices_until(client, lambda: client.session.out) > 10
    assert b"Syntax error" in client.taken()


@pytest.mark.parametrize(
    ("words", "ending"),
    [
        (["FT.SEARCH", "i", "*", *["FILTER", "n", 0, 1] * 1000, "NO"], b"Unknown argument"),
        (["FT.AGGREGATE", "i", "*", "FILTER", "@n==1||" * 500 + ")"], b"Syntax error"),
        (["FT.AGGREGATE", "i", "*", "LOAD", 4000, *["@n"] * 4000, "NO"], b"Unknown argument"),
    ],
    ids=["filters", "expression", "load"],
)
def test_many_arguments_are_read_in_slices(client: EngineClient, words: list[Any], ending: bytes) -> None:
    client.send(*words)
    assert _slices_until(client, lambda: client.session.out) > 10
    assert ending in client.taken()


@pytest.mark.parametrize("on_json", [False, True], ids=["hash", "json"])
@pytest.mark.parametrize(("command", "clause"), [("FT.SEARCH", "RETURN"), ("FT.AGGREGATE", "LOAD")])
def test_a_wide_row_is_read_in_slices_from_one_version(client, monkeypatch, command, clause, on_json):
    names = [f"$.f{number}" for number in range(3000)]
    other = client.other()
    client("FT.CREATE", "w", "ON", "JSON" if on_json else "HASH", "PREFIX", 1, "wide", "SCHEMA", "$.n", "NUMERIC")
    if on_json:
        other.send("JSON.SET", "wide", "$", json.dumps({name[2:]: "old" for name in names[::2]}))
    else:
        other.send("HSET", "wide", *(word for name in names[::2] for word in (name, "old")))
    _slices_until(other, other.taken)
    kind, reads = documents.JsonSource if on_json else documents.HashSource, []
    load = kind.load
    monkeypatch.setattr(kind, "load", lambda *arguments: reads.append(1) or load(*arguments))
    client.send(command, "w", "*", clause, len(names), *names, "TIMEOUT", 0)
    _slices_until(client, lambda: reads)
    assert len(reads) <= documents.WIDE_ROW
    other("JSON.SET" if on_json else "HSET", "wide", names[-2], '"new"')
    _slices_until(client, lambda: client.session.out)
    fields = b"".join(b"$%d\r\n%b\r\n$3\r\nold\r\n" % (len(name), name.encode()) for name in names[::2])
    assert client.taken().endswith(b"*3000\r\n" + fields)


def test_a_score_is_explained_in_slices(client: EngineClient) -> None:
    client("FT.CREATE", "books", "PREFIX", 1, "book", "SCHEMA", "t", "TEXT")
    client("HSET", "book", "t", "whale")
    slices = []
    for options in (["NOCONTENT"], ["NOCONTENT"], ["NOCONTENT", "EXPLAINSCORE"]):
        client.send("FT.SEARCH", "books", "whale " * 100, "VERBATIM", "WITHSCORES", *options)
        slices.append(_slices_until(client, lambda: client.session.out))
        reply = client.taken()
    assert slices[2] >= slices[1] + 100
    assert reply.count(b"whale: (") == 100


def test_a_phrase_takes_fewer_documents_at_a_time_if_they_have_many_positions(client, monkeypatch):
    client("FT.CREATE", "books", "PREFIX", 1, "book", "SCHEMA", "t", "TEXT")
    for number in range(30):
        client("HSET", f"book{number}", "t", "ha " * 50 + "ho " * (number % 2))
    positions, near = [], loops.near
    monkeypatch.setattr(hits, "_POSITIONS_PER_SLICE", 2000)
    monkeypatch.setattr(
        loops, "near", lambda ids, parts, **rule: positions.append(sum(map(len, parts))) or near(ids, parts, **rule)
    )
    assert _reply(client, "FT.SEARCH", "books", f'"{"ha " * 19} ho"', "LIMIT", 0, 0) == b"*1\r\n:15\r\n"
    assert max(positions[1:]) <= 2000 < positions[0]


def test_a_polygon_can_be_replaced_while_it_is_being_indexed(client: EngineClient) -> None:
    other = client.other()
    query = ("FT.SEARCH", "i", "@s:[CONTAINS $p]", "NOCONTENT", "PARAMS", 2, "p", "POINT(5 30)", "DIALECT", 2)
    other("HSET", "k1", "s", _POLYGON)
    for _ in range(20):
        assert client.engine.keys.services.step(lambda: True)
    other("HSET", "k1", "s", "POINT(0 0)")
    other("HSET", "k2", "s", _POLYGON)
    assert _reply(client, *query) == b"*2\r\n:1\r\n$2\r\nk2\r\n"


def test_dropping_deletes_exactly_the_keys_that_are_documents_at_their_turn(client: EngineClient) -> None:
    other = client.other()
    client.send("FT.DROPINDEX", "i", "DD")
    _slices_until(client, lambda: other("DBSIZE") < 50)
    other("HSET", "k12", "n", -1)
    other("SET", "k40", "text")
    for key in ("k0", "k41", "new"):
        other("HSET", key, "n", 1)
    assert _reply(client) == b"+OK\r\n"
    assert sorted(other("KEYS", "*")) == ["k12", "k40"]
    assert other("FT._LIST") == []


def test_a_cancelled_drop_leaves_an_index_of_the_remaining_keys(client: EngineClient) -> None:
    other = client.other()
    client.send("FT.DROPINDEX", "i", "DD")
    _slices_until(client, lambda: other("DBSIZE") < 50)
    other("CLIENT", "KILL", "ID", client.session.id)
    assert _reply(other, "FT.SEARCH", "i", "*", "LIMIT", 0, 0) == b"*1\r\n:48\r\n"


@pytest.mark.parametrize("clause", [["HIGHLIGHT"], ["SUMMARIZE", "LEN", 100_000, "HIGHLIGHT"]])
def test_a_large_field_is_marked_in_slices(client, clause):
    client("FT.CREATE", "books", "PREFIX", 1, "book", "SCHEMA", "t", "TEXT")
    client("HSET", "book", "t", "call me whale " * 3000)
    _reply(client, "FT.SEARCH", "books", "whale", "NOCONTENT")
    client.send("FT.SEARCH", "books", "whale", *clause)
    assert _slices_until(client, lambda: client.session.out) > 20
    assert client.taken().count(b"me <b>whale</b>") == 3000


def test_the_turns_of_other_clients_do_not_count_against_the_time_limit(client):
    request = split("FT.AGGREGATE i * TIMEOUT 1000 LOAD 1 @n GROUPBY 0 REDUCE SUM 1 @n AS s GROUPBY 1 @s")
    client("CONFIG", "SET", "search-on-timeout", "fail")
    client.send(*request)
    slices = 0
    while not client.session.out:
        client.engine.time.stopwatch.seconds += 10
        client.wait(1)
        slices += 1
    assert slices > 3
    assert client.taken().endswith(b"\r\n%d\r\n" % sum(range(60)))


def test_info_shows_a_rebuild_that_queries_wait_for(client, monkeypatch):
    monkeypatch.setattr(info, "SMALL_DATABASE", 10)
    client.engine.keys.services.loaded()
    assert b"+indexing\r\n:1\r\n" in _reply(client, "FT.INFO", "i")
    assert _reply(client, "FT.SEARCH", "i", "*", "LIMIT", 0, 0) == b"*1\r\n:60\r\n"


@pytest.mark.parametrize("mode", [[], ["BCAST"]])
@pytest.mark.parametrize("write", [["JSON.SET", "doc", "$.state", '"NEW"'], ["FLUSHALL"]])
def test_an_invalidation_follows_the_reply_of_a_read_in_slices(client, mode, write):
    _reply(client, "JSON.SET", "doc", "$", json.dumps({"state": "OLD", "rows": [{"a": n} for n in range(20_000)]}))
    reader = client.other(resp3=True)
    reader("CLIENT", "TRACKING", "ON", *mode)
    reader.send("JSON.GET", "doc", "$..state", "$..nothing")
    client.send(*write)
    assert not reader.session.out
    before, _, after = _reply(reader).partition(b"OLD")
    assert (b"invalidate" in before, b"invalidate" in after) == (False, True)


def test_a_proxy_client_s_write_starts_again_if_its_slot_moves_between_two_slices(client, monkeypatch):
    _reply(client, "JSON.SET", "doc", "$", json.dumps([{"a": 0}] * 30_000))
    client.send("JSON.NUMINCRBY", "doc", "$[*].a", 1)
    assert not client.session.out
    moved = iter([ReplyError("MOVED 1 127.0.0.1:7000")])
    monkeypatch.setattr(stepped_command.SteppedCommand, "_refusal", lambda self, ctx: next(moved, None))
    client.engine.sharding.proxying, client.session.offered = True, Mode.FORWARDED
    client.session.refresh()
    assert _reply(client).count(b"1,") == 29_999
    assert next(moved, None) is None
