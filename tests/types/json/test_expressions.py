"""The operators, functions and projections of Redis 8.10's JSONPath, and what else it changed."""

import json

import pytest

from shardkv.engine.modules.tables import load_config
from tests.support.engine_client import EngineClient, FastPathClient, refused
from tests.types.json.from_primary import as_from_a_primary

SHOP = {
    "lines": [
        {"name": "tea", "count": 1, "gift": False, "tags": ["hot", "dry"], "sizes": {"s": 1, "l": 5}},
        {"name": "cups", "count": 4, "tags": [], "sizes": {"s": 2}},
        {"name": "çay", "count": -2.5, "tags": ["hot"], "sizes": {}},
    ],
    "wanted": [4, 9],
    "a~b": 1,
    "big": 9223372036854775807,
}


@pytest.fixture
def kv():
    kv = EngineClient(config=load_config())
    kv("JSON.SET", "shop", "$", json.dumps(SHOP))
    return kv


@pytest.mark.parametrize(
    ("condition", "names"),
    [
        ("!@.gift", "cups çay"),
        ("!!@.gift", "tea"),
        ("!(@.count == 1 || @.count == 4)", "çay"),
        ("!@.gift && @.count > 0", "cups"),
        ("@.count in [3, 4.0]", "cups"),
        ("@.count nin $.wanted", "tea çay"),
        ("@.missing nin [1]", "tea cups çay"),
        ("@.count in $.wanted[*]", "cups"),
        ('@.tags subsetof ["hot"]', "cups çay"),
        ('@.tags anyof ["dry", 1]', "tea"),
        ('@.tags noneof ["dry"]', "cups çay"),
        ("@.name sizeof 3", "tea çay"),
        ("@.tags empty true", "cups"),
        ("@.sizes empty false", "tea cups"),
        ('@.tags == ["hot"]', "çay"),
        ('@.sizes == {"l": 5, "s": 1.0}', "tea"),
        ("@.sizes.* > 1", "tea cups"),
        ("@.count * 2 + 1 == 9", "cups"),
        ("(@.count + 1) * 2 == 4", "tea"),
        ("-@.count > 0", "çay"),
        ("@.count / 0 == 1", ""),
        ("length(@.name) == 3", "tea çay"),
        ("@.tags.length() == 2", "tea"),
        ("count(@.sizes.*) == 1", "cups"),
        ('match(@.name, "t|te.")', "tea"),
        ('search(@.name, "a")', "tea çay"),
        ('!match(@.name, "a")', "tea cups çay"),
        ('concat(@.name, "!") == "çay!"', "çay"),
        ('@.sizes.keys() anyof ["l"]', "tea"),
        ("unknown(@.name)", ""),
        ("false", ""),
    ],
)
def test_a_filter_selects_these_lines(kv, condition, names):
    assert json.loads(kv("JSON.GET", "shop", f"$.lines[?{condition}].name")) == names.split()


@pytest.mark.parametrize(
    ("path", "reply"),
    [
        ("$.lines.length()", "[3]"),
        ("length ( $.lines )", "[3]"),
        ("$.lines.length(1)", "[]"),
        ("($.wanted[0] + $.wanted[1]) / 2", "[6.5]"),
        ("$.wanted[0] - 9 % 4", "[3]"),
        ("(-9) % 4", "[-1]"),
        ("$.big + 1", "[9.223372036854776e18]"),
        ("$.lines[2].count.abs()", "[2.5]"),
        ("$.lines[2].count.ceiling()", "[-2]"),
        ("$.lines[2].count.floor()", "[-3]"),
        ("$.wanted.sum()", "[13.0]"),
        ("$.wanted.stddev()", "[2.5]"),
        ("$.lines[*].count.min()", "[-2.5]"),
        ("$.lines.avg()", "[]"),
        ("$.wanted.index(-1)", "[9]"),
        ("$.wanted.index(-3)", "[]"),
        ("$.lines[*].sizes~", '["s","l","s"]'),
        ("$.lines[0].sizes.keys().last()", '["l"]'),
        ("$.wanted.append($.lines[*].count, null)", "[4,9,[1,4,-2.5],null]"),
        ("($.wanted)", "[[4,9]]"),
        ("wanted[0] + 1", "[5]"),
    ],
)
def test_a_projection_computes_this(kv, path, reply):
    assert kv("JSON.GET", "shop", path) == reply
    assert kv("JSON.MGET", "shop", path) == [reply]


def test_commands_that_need_a_location_refuse_a_projection(kv):
    for words in (("JSON.SET", "shop", "$.big + 1", 1), ("JSON.DEL", "shop", "$~"), ("JSON.TYPE", "shop", "big + 1")):
        with refused("ERR computed/projection expressions are only supported by JSON.GET/JSON.MGET/JSON.RESP"):
            kv(*words)


@pytest.mark.parametrize(
    "path", ["(" * 65 + "$" + ")" * 65, "$.a" + ".abs()" * 65, "abs(" * 65 + "1" + ")" * 65, "$[?@ == " + "[" * 65]
)
def test_deep_nesting_in_a_path_is_refused(kv, path):
    with refused("ERR the path has more than 64 levels of filters and parentheses"):
        kv("JSON.GET", "shop", path)


def test_membership_is_charged_to_the_budget(kv):
    kv("JSON.SET", "k", "$", json.dumps(list(range(2000))))
    kv("MULTI")
    kv("JSON.GET", "k", "$[?-@.x.count() - 1 in $]")
    assert kv("EXEC")[0].text == "ERR the path takes too many steps for a document of this size"


def test_stored_commands_keep_their_earlier_meaning(kv):
    primary = as_from_a_primary(kv)
    primary("JSON.SET", "shop", "$.a~b", 2)
    primary("JSON.SET", "shop", "$.lines[?(@.sizes.* > 1)].count", 0)
    primary("JSON.NUMINCRBY", "shop", "$.big", 1)
    primary("JSON.SET", "shop", "$.deep", "[" * 127 + "]" * 127)
    primary("JSON.SET", "emptied", "$", '{"a":1}')
    primary("JSON.DEL", "emptied", "$.a")
    assert kv("JSON.GET", "shop", '$["a~b"]') == "[2]"
    assert kv("JSON.GET", "shop", "$.lines[*].count") == "[1,0,-2.5]"
    assert kv("JSON.GET", "shop", "$.big") == f"[{-(2**63)}]"
    assert kv("JSON.TYPE", "shop", ".deep") == "array"
    assert kv("JSON.GET", "emptied") == "{}"


@pytest.mark.parametrize(
    "words",
    [
        ("JSON.SET", "shop", "$.lines[?(@.sizes.* > 1)].count", 0),
        ("JSON.DEL", "shop", "$.lines[?false]"),
        ("JSON.DEL", "shop", "$.lines[?@.count in [1]]"),
        ("JSON.DEL", "shop", "$.*"),
        ("JSON.NUMINCRBY", "shop", "$.lines[?!@.gift].count", 1),
    ],
)
def test_a_replica_of_any_version_gets_the_same_result(kv, words):
    replica = EngineClient(config=load_config())
    replica("JSON.SET", "shop", "$", json.dumps(SHOP))
    kv("EXPIREAT", "shop", 2**32)
    replica("EXPIREAT", "shop", 2**32)
    stream = kv.propagated()
    kv(*words)
    assert [sent for sent in stream if sent[0] != b"RESTORE" and sent != [b"JSON.DEL", b"shop", b"$"]] == []
    for sent in stream:
        as_from_a_primary(replica)(*sent)
    for read in (("JSON.GET", "shop"), ("EXPIRETIME", "shop")):
        assert replica(*read) == kv(*read)


@pytest.mark.parametrize("client", [EngineClient, FastPathClient])
def test_a_client_cannot_overflow_an_integer_or_nest_too_deeply(client):
    kv = client(config=load_config())
    kv("JSON.SET", "k", "$", json.dumps({"n": 2**63 - 1, "two": 2, "list": []}))
    for words in (("JSON.NUMINCRBY", "k", ".n", 1), ("JSON.NUMPOWBY", "k", ".two", 4000)):
        with refused("ERR numeric overflow"):
            kv(*words)
    for words in (("JSON.SET",), ("JSON.MERGE",), ("JSON.MSET", "k", "$.two", 3)):
        with refused("ERR recursion limit exceeded"):
            kv(*words, "k", "$.new", "[" * 127 + "]" * 127)
    assert kv("JSON.GET", "k", "$.two") == "[2]"
    with refused("ERR recursion limit exceeded"):
        kv("JSON.ARRAPPEND", "k", "$.list", "[" * 126 + "]" * 126)
    assert kv("JSON.ARRAPPEND", "k", "$.list", "[" * 125 + "]" * 125) == [1]


def test_deleting_the_last_member_deletes_the_key(kv):
    kv("JSON.SET", "k", "$", '{"a":1}')
    assert (kv("JSON.DEL", "k", "$.a"), kv("EXISTS", "k")) == (1, 0)
