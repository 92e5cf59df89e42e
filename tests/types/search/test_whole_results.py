"""With default options, a query finds every document that matches, or it fails."""

from collections import Counter
from random import Random
from shlex import split

import pytest
from redis import ResponseError

import shardkv
from shardkv.cluster.proxy.remote_requests import LOCKED
from shardkv.errors import ReplyError
from shardkv.state.modules import stepped_command
from shardkv.types.search import backlog, index, service
from shardkv.types.search.expressions.functions import MAX_PARTS
from shardkv.types.search.results import info
from tests.support.engine_client import EngineClient, decode, plain

from . import corpus
from .shop import ask

COUNT = split("FT.SEARCH i * LIMIT 0 0")


def indexed(documents, **options):
    client = shardkv.InProcess(**options).client(decode_responses=True, protocol=2)
    ask(client, "FT.CREATE i SCHEMA text TEXT NOSTEM code TAG price NUMERIC at GEO")
    for number, fields in enumerate(documents):
        client.hset(str(number), mapping=fields)
    return client


def found(client, query):
    return sorted(map(int, client.execute_command("FT.SEARCH", "i", query, "NOCONTENT", "LIMIT", 0, 10_000)[1:]))


def test_patterns_find_what_a_scan_of_the_documents_finds(seed):
    dice = Random(seed)
    words = [["".join(dice.choices("bcd", k=8)) for _ in range(3)] for _ in range(1500)]
    client = indexed({"text": dice.choice([" ", "\n", "\r\n"]).join(some), "code": ",".join(some)} for some in words)
    for length in 1, 2, 3:
        part = "".join(dice.choices("bcd", k=length))
        for pattern, matches in (
            (f"{part}*", str.startswith),
            (f"*{part}", str.endswith),
            (f"*{part}*", str.__contains__),
        ):
            expected = [number for number, some in enumerate(words) if any(matches(word, part) for word in some)]
            assert found(client, pattern) == found(client, f"@code:{{{pattern}}}") == expected, (seed, pattern)


def without_idle_time():
    """A client of an engine that does no background work, so that only its queries advance an index."""
    client = EngineClient()
    client.engine.keys.services.scheduler = lambda: None
    return client


def awaited(client, *words):
    if words:
        client.send(*words)
    for _ in range(100_000):
        if client.session.out:
            return plain(decode(client.taken()))
        client.wait(1)
    raise AssertionError("the command does not end")


def test_queries_on_a_new_large_index_find_what_a_scan_of_the_documents_finds(seed):
    dice, client = Random(seed), without_idle_time()
    stored = {f"d{number}": corpus.document(dice) for number in range(2500)}
    client.pipeline(*(corpus.hset(key, fields) for key, fields in stored.items()))
    client(*corpus.create("i"))
    for _ in range(12):
        text, matches = corpus.query(dice)
        expected = {key: fields for key, fields in stored.items() if matches(fields)}
        total, *keys = awaited(client, "FT.SEARCH", "i", text, *split("VERBATIM NOCONTENT LIMIT 0 9999 DIALECT 2"))
        assert (total, sorted(keys)) == (len(expected), sorted(expected)), (seed, text)
        grouping = split("VERBATIM DIALECT 2 GROUPBY 1 @n REDUCE COUNT 0")
        _, *groups = awaited(client, "FT.AGGREGATE", "i", text, *grouping)
        counts = Counter(fields.get("n") for fields in expected.values())
        assert {n and int(n): int(count) for _, n, _, count in groups} == counts, (seed, text)
        key = dice.choice(list(stored))
        stored[key] |= corpus.document(dice)
        client(*corpus.hset(key, stored[key]))


@pytest.fixture
def scanning(monkeypatch):
    """A client whose index of 100 keys has just been created, in a database that counts as large."""
    for module, name in (backlog, "SMALL_DATABASE"), (info, "SMALL_DATABASE"), (service, "_LISTED_AT_ONCE"):
        monkeypatch.setattr(module, name, 10)
    client = without_idle_time()
    client.pipeline(*(["HSET", f"k{n}", "text", "lamp", "code", n, "n", n] for n in range(100)))
    client(*split("FT.CREATE i SCHEMA text TEXT code TAG"))
    return client


@pytest.mark.parametrize(
    ("line", "reply"),
    [
        ("FT.SEARCH i lamp LIMIT 0 0", [100]),
        ("FT.AGGREGATE i * GROUPBY 0 REDUCE COUNT 0 AS n", [1, ["n", "100"]]),
        ("FT.TAGVALS i code", sorted(map(str, range(100)))),
        ("FT.SPELLCHECK i lamb", [["TERM", "lamb", [["1", "lamp"]]]]),
        ("FT.MGET i k7 none", [["text", "lamp", "code", "7", "n", "7"], None]),
        ("""EVAL "return redis.call('FT.SEARCH', 'i', '*', 'LIMIT', 0, 0)" 0""", [100]),
    ],
)
def test_a_reply_covers_the_keys_that_were_there_before_the_index(scanning, line, reply):
    assert b"+indexing\r\n:1\r\n" in scanning.raw("FT.INFO", "i")
    assert awaited(scanning, *split(line)) == reply


def test_a_transaction_finishes_the_scan_itself(scanning):
    assert scanning.pipeline(["MULTI"], COUNT, ["EXEC"]).endswith(b"*1\r\n:100\r\n")


@pytest.mark.parametrize(
    ("change", "query"), [("FT.ALTER i SCHEMA ADD n NUMERIC", "@n:[0 99]"), ("FT.SYNUPDATE i g lamp light", "light")]
)
def test_a_query_waits_for_a_change_of_the_definition(scanning, change, query):
    awaited(scanning, *COUNT)
    awaited(scanning, *split(change))
    assert awaited(scanning, "FT.SEARCH", "i", query, "LIMIT", 0, 0) == [100]


def test_a_query_does_not_wait_on_a_connection_that_clients_share(scanning):
    link = scanning.other()
    link.session.shares_link = True
    with pytest.raises(ReplyError, match=LOCKED):
        link("_FT.SEARCH", "ROWS", "", "i", "*")
    awaited(scanning, *COUNT)
    assert awaited(link, "_FT.SEARCH", "ROWS", "", "i", "*")


def test_an_index_that_does_not_fit_answers_in_part_only_on_request(scanning):
    scanning("CONFIG", "SET", "maxmemory", 1)
    for words in COUNT, split("FT.AGGREGATE i *"), split("FT.TAGVALS i code"), split("FT.SPELLCHECK i lamb"):
        with pytest.raises(ReplyError, match=r"OOM .* 'maxmemory'"):
            awaited(scanning, *words)
    scanning("CONFIG", "SET", "search-on-oom", "return")
    assert "partial data" in awaited(scanning.other(resp3=True), *COUNT)["warning"][0]
    scanning("CONFIG", "SET", "maxmemory", 0)
    assert awaited(scanning, *COUNT) == [100]


@pytest.mark.parametrize(
    "line", ["FT.SEARCH i * LIMIT 0 100", "FT.AGGREGATE i * SORTBY 1 @code MAX 100 LOAD 1 @n", "FT.TAGVALS i code"]
)
def test_a_query_is_whole_or_fails_whenever_its_index_is_dropped(scanning, monkeypatch, line):
    whole, other = awaited(scanning, *split(line)), scanning.other()
    monkeypatch.setattr(stepped_command, "SLICE_SECONDS", 0)
    for slices in range(1000):
        scanning.send(*split(line))
        for _ in range(slices):
            scanning.wait(1)
        if scanning.session.out:
            break
        other("FT.DROPINDEX", "i")
        scanning.engine.keys.services.step(lambda: False)
        try:
            reply = awaited(scanning)
        except ReplyError as error:
            reply = whole if "was dropped" in str(error) else error
        assert reply == whole, slices
        other(*split("FT.CREATE i SCHEMA text TEXT code TAG"))
        scanning.engine.keys.services.step(lambda: False)


def test_a_cursor_fails_if_its_documents_could_not_be_kept(monkeypatch):
    monkeypatch.setattr(index, "_SWEEP_THRESHOLD", 0)
    client, cursors = EngineClient(), []
    client(*split("FT.CREATE i SCHEMA n NUMERIC SORTABLE"))
    for turn in range(3):
        client.pipeline(*(["HSET", key, "n", turn] for key in range(20)))
        cursors.append(client(*split("FT.AGGREGATE i * LOAD 1 @n WITHCURSOR COUNT 1"))[1])
    with pytest.raises(ReplyError, match="results were lost"):
        client("FT.CURSOR", "READ", "i", cursors[0], "COUNT", 99)
    assert len(client("FT.CURSOR", "READ", "i", cursors[2], "COUNT", 99)[0]) == 1 + 19


def test_a_cursor_goes_on_while_its_rows_are_deleted(monkeypatch):
    monkeypatch.setattr(index, "_SWEEP_THRESHOLD", 0)
    client = EngineClient()
    client(*split("FT.CREATE i SCHEMA n NUMERIC"))
    client.pipeline(*(["HSET", key, "n", 1] for key in range(40)))
    (_, *rows), cursor = client(*split("FT.AGGREGATE i * LOAD 1 @__key WITHCURSOR COUNT 3"))
    while rows:
        client("DEL", *(key for _, key in rows))
        (_, *rows), cursor = client("FT.CURSOR", "READ", "i", cursor) if cursor else ([0], 0)
    assert client("DBSIZE") == 0


def test_split_gives_all_parts_or_fails():
    client = indexed([{"text": "a," * MAX_PARTS}, {"text": "a," * MAX_PARTS + "b"}])
    request = "FT.AGGREGATE i {} LOAD 1 @text APPLY split(@text) AS parts"
    assert len(ask(client, request.format("-b"))[1][3]) == MAX_PARTS
    with pytest.raises(ResponseError, match=f"more than {MAX_PARTS} parts"):
        ask(client, request.format("b"))


def test_a_given_limit_cuts_a_pattern_short():
    documents = [{"text": f"sku{number}"} for number in range(300)]
    assert len(found(indexed(documents, search_max_prefix_expansions=200), "sku*")) == 200


def test_too_many_terms_are_an_error():
    client = indexed({"text": f"sku{number}"} for number in range(1000))
    with pytest.raises(ResponseError, match="more than 200000 terms"):
        found(client, "|".join(["sku*"] * 201))


def test_an_escaped_line_break_separates_no_words():
    assert found(indexed([{"text": "re\\\nfund"}, {"text": "re\nfund"}]), "refund") == [0]


@pytest.mark.parametrize("value", ["", "on request"])
def test_a_value_that_does_not_fit_keeps_only_its_field_out(value):
    client = indexed([{"text": "lamp", "price": value, "at": value}, {"text": "lamp", "price": 1}])
    assert (found(client, "lamp"), found(client, "@price:[-inf inf]")) == ([0, 1], [1])
    assert int(client.ft("i").info()["hash_indexing_failures"]) > 0


@pytest.mark.parametrize("sortable", [[], ["SORTABLE"]])
@pytest.mark.parametrize("wrong", ['"on request"', '{"net": 1}', '["a", 1]'])
def test_a_document_with_a_value_of_the_wrong_type_is_sorted_last(wrong, sortable):
    client = shardkv.client(decode_responses=True, protocol=2)
    for name, kind, path in ("h", "HASH", "price"), ("j", "JSON", "$.price"):
        client.execute_command("FT.CREATE", name, "ON", kind, "SCHEMA", path, "AS", "price", "NUMERIC", *sortable)
    for number, price in enumerate([2, wrong, 1]):
        client.hset(f"h{number}", "price", price)
        client.execute_command("JSON.SET", f"j{number}", "$", f'{{"price": {price}}}')
    for name in "hj":
        reply = client.execute_command("FT.SEARCH", name, "*", "NOCONTENT", "SORTBY", "price")
        assert reply == [3, f"{name}2", f"{name}0", f"{name}1"]
        request = f"FT.AGGREGATE {name} * GROUPBY 0 REDUCE COUNT 0 AS count REDUCE SUM 1 @price AS sum"
        assert client.execute_command(*request.split()) == [1, ["count", "3", "sum", "3"]]


@pytest.mark.parametrize("load", ["", "LOAD 1 @price"])
@pytest.mark.parametrize("wrong", ['"on request"', '{"net": 1}', '["a"]'])
def test_exists_keeps_a_value_that_is_no_number_out_of_a_computation(wrong, load):
    client = shardkv.client(decode_responses=True, protocol=2)
    client.execute_command(*["FT.CREATE", "j", "ON", "JSON", "SCHEMA", "$.price", "AS", "price", "NUMERIC", "SORTABLE"])
    for number, price in enumerate([2, wrong]):
        client.execute_command("JSON.SET", number, "$", f'{{"price": {price}}}')
    request = f"FT.AGGREGATE j * {load} FILTER exists(@price) FILTER @price>1"
    assert client.execute_command(*request.split())[1:] == [["price", "2"]]
