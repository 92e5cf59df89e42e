"""``json-auto-create-deep-paths``, as the documentation of Redis 8.12 describes it."""

import pytest

from shardkv.config import cmdline
from shardkv.engine.modules.tables import load_config
from shardkv.errors import ReplyError
from tests.support.engine_client import FastPathClient
from tests.support.lines import ask, assert_copies_equal, replayed

DEEP = "$" + ".a" * 128


def creating():
    return FastPathClient(config=load_config(cmdline.parse(["--json-auto-create-deep-paths", "yes"]).lines))


@pytest.mark.parametrize(
    ("before", "line", "reply", "after"),
    [
        (None, "SET k $.a.b 5", "OK", '{"a":{"b":5}}'),
        (None, "SET k $.a.b 5 XX", None, None),
        (None, "MSET k $.a.b 5 k .c.d 6", "OK", '{"a":{"b":5},"c":{"d":6}}'),
        ("{}", "SET k a.b 5 NX", "OK", '{"a":{"b":5}}'),
        ("{}", "SET k $.a.b 5 XX", None, "{}"),
        ("[{}]", 'MERGE k $[-1].a.b {"c":1}', "OK", '[{"a":{"b":{"c":1}}}]'),
        ('{"a":3}', "SET k $.a.b.c 5", None, '{"a":3}'),
        ('[{},{"c":1},2]', "SET k $.*.c 7", "OK", '[{"c":7},{"c":7},2]'),
        ('[{},{"c":1},2]', "SET k $.*.c 7 NX", "OK", '[{"c":7},{"c":1},2]'),
        ('{"a":{},"n":{}}', "SET k $..n {}", "OK", '{"a":{"n":{}},"n":{}}'),
        ("{}", "ARRAPPEND k $.a.b 1 2", [2], '{"a":{"b":[1,2]}}'),
        ("{}", "ARRINSERT k $.a 0 1", [1], '{"a":[1]}'),
        ("{}", "ARRINSERT k $.a 1 1", [], "{}"),
        ("{}", "NUMINCRBY k $.a 2", "[2]", '{"a":2}'),
        ('[{},{"a":1},{"a":""}]', "NUMINCRBY k $.*.a 2", "[2,3,null]", '[{"a":2},{"a":3},{"a":""}]'),
        ("{}", "NUMMULTBY k $.a 2", "[]", "{}"),
        ("{}", 'STRAPPEND k .a.b "hi"', 2, '{"a":{"b":"hi"}}'),
    ],
)
def test_missing_objects_are_created(before, line, reply, after):
    kv, requests = creating(), f"JSON.SET k $ {before};" * bool(before) + f"JSON.{line}"
    sent = kv.propagated()
    assert (ask(kv, requests)[-1], kv("JSON.GET", "k")) == (reply, after)
    assert_copies_equal(kv, sent)  # The copies do not have the option.
    as_from_redis = [request.split() for request in requests.encode().split(b";")]
    assert replayed(as_from_redis, creating())("JSON.GET", "k") == after


def test_a_refused_write_creates_nothing():
    kv = creating()
    kv("JSON.SET", "k", "$", "{}")
    for line, text in {
        "SET new $.a[0].b 1": "at the root",
        "SET new $..a 1": "at the root",
        "ARRAPPEND new $.a 1": "doesn't exist",
        "SET k $.a.b[0] 1": "index out of range",
        'NUMINCRBY k $.a "x"': "number",
        f"SET k {DEEP} 1": "recursion limit exceeded",
        f"MSET new {DEEP} 1": "recursion limit exceeded",
        f"MSET k $.b 1 k {DEEP} 1": "recursion limit exceeded",
    }.items():
        with pytest.raises(ReplyError, match=text):
            ask(kv, f"JSON.{line}")
    assert ask(kv, "JSON.GET k; DBSIZE") == ["{}", 1]


def test_a_large_value_is_stored_at_a_deep_path():
    kv, text = creating(), str(list(range(20_000))).replace(" ", "")
    assert ask(kv, f"JSON.SET k $.a.b.c {text}; JSON.GET k .a.b.c") == ["OK", text]
