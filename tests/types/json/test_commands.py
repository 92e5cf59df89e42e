"""Commands beyond the recordings: where Redis errs, at the limits, and on large documents."""

import gc
import json
from typing import Any

import pytest

import shardkv
from shardkv.state.modules.stepped_command import SteppedCommand
from shardkv.testing import check_module
from shardkv.types.json import module
from tests.support.engine_client import EngineClient, decode, plain, refused
from tests.types.json.from_primary import as_from_a_primary

LARGE: dict[str, Any] = {
    "list": [{"n": n, "tags": ["a", []]} for n in range(1500)],
    "map": {f"name {n}": n for n in range(1500)},
    "text": 'é"{,' * 9000,
}


def document(kv: EngineClient) -> Any:
    return json.loads(kv("JSON.GET", "k"))


def test_the_module_checks_pass() -> None:
    lines = """SET k $ {"a":[1,2],"n":1,"s":"x","t":true}; GET k $.a; MSET k $.m 1 {k}2 $ []; MGET k {k}2 $
        MERGE k $ {"o":{"p":null}}; NUMINCRBY k $.n 2; NUMMULTBY k .n 1.5; NUMPOWBY k n 2; TOGGLE k $.t
        STRAPPEND k $.s "y"; STRLEN k $.s; ARRAPPEND k $.a 3; ARRINSERT k $.a 0 0; ARRINDEX k $.a 2; ARRLEN k $.a
        ARRPOP k $.a 1; ARRTRIM k $.a 0 1; OBJKEYS k; OBJLEN k; TYPE k $..*; RESP k; DEBUG MEMORY k; DEBUG HELP
        CLEAR k $.a; FORGET k $.m; DEL {k}2"""
    requests = [f"JSON.{line.strip()}".split() for line in lines.replace("\n", ";").split(";")]
    assert {words[0].lower() for words in requests} == set(module.commands)
    check_module(module, [["JSON.SET", "large", "$", json.dumps(list(range(3000)))], *requests])


def test_redis_py_works_in_process() -> None:
    with shardkv.client() as client:
        client.json().set("user:1", "$", {"name": "ada", "langs": ["py"]})
        assert client.json().get("user:1", "$.langs") == [["py"]]


def test_clients_find_the_module_by_its_name(kv: EngineClient) -> None:
    assert b"ReJSON\r\n$3\r\nver\r\n:81200" in kv.raw("MODULE", "LIST")
    assert b"ReJSON" in kv.raw("HELLO")
    assert b"module:name=ReJSON,ver=81200" in kv.raw("INFO")


@pytest.mark.parametrize(
    ("before", "words", "reply", "after"),
    [
        ('{"a":1,"ab":2}', ["JSON.DEL", "$.*"], 2, None),
        ("[[[1],[2]]]", ["JSON.ARRINSERT", "$..*", "0", "0"], [3, 2, 2, None, None], "[[0,[0,1],[0,2]]]"),
        ("[1,2]", ["JSON.DEL", "$[0,0,-2]"], 1, "[2]"),
        ('{"a":1,"b":2}', ["JSON.DEL", "$[?@==2]"], 1, '{"a":1}'),
        ('{"a":{"n":1}}', ["JSON.NUMINCRBY", "$[?@.n].n", "1"], "[2]", '{"a":{"n":2}}'),
        ('{"":1," ":2}', ["JSON.GET", '$[" "]'], "[2]", '{"":1," ":2}'),
        ("{}", ["JSON.SET", r'$["a\"b"]', "1"], "OK", r'{"a\"b":1}'),
        ('{"a":{"a":1}}', ["JSON.SET", "$..a", "[]"], "OK", '{"a":[]}'),
        ("{}", ["JSON.MSET", "$.a", "{}", "k", "$.a.b", "1"], "OK", '{"a":{"b":1}}'),
    ],
)
def test_faults_of_redis_are_not_copied(
    kv: EngineClient, before: str, words: list[str], reply: object, after: str | None
) -> None:
    kv("JSON.SET", "k", "$", before)
    assert kv(words[0], "k", *words[1:]) == reply
    assert kv("JSON.GET", "k") == after


@pytest.mark.parametrize(
    ("line", "error"),
    [
        ("JSON.SET k $ 0x10", "trailing characters at line 1 column 2"),
        ("JSON.NUMMULTBY k $..* 1e308", "ERR result is not a number"),
        ("JSON.ARRINSERT k $.* 1 0", "ERR index out of bounds"),
        ("JSON.MSET k $[0] 1 k $[9] 1", "ERR array index out of range"),
    ],
)
def test_an_error_at_a_later_match_changes_nothing(kv: EngineClient, line: str, error: str) -> None:
    kv("JSON.SET", "k", "$", "[[1,9],[]]")
    stream = kv.propagated()
    with refused(error):
        kv(*line.split())
    assert (document(kv), stream) == ([[1, 9], []], [])


@pytest.mark.parametrize("padding", ["", "x" * 3000], ids=["text", "tree"])
def test_a_document_at_the_limit_of_nesting_stays_usable(kv: EngineClient, padding: str) -> None:
    for level in range(0, 512, 64):
        as_from_a_primary(kv)("JSON.SET", "k", "$" + "[0]" * level, "[" * 64 + f'"{padding}"' + "]" * 64)
    with refused("ERR recursion limit exceeded"):
        as_from_a_primary(kv)("JSON.SET", "k", "$" + "[0]" * 512, "[]")
    with refused("ERR recursion limit exceeded"):
        as_from_a_primary(kv)("JSON.ARRAPPEND", "k", "$" + "[0]" * 511, "[]")
    with refused("ERR the reply would have more than 128 levels of nesting"):
        kv("JSON.RESP", "k")
    kv("RESTORE", "copy", 0, kv("DUMP", "k"))
    assert kv("JSON.GET", "copy") == "[" * 512 + f'"{padding}"' + "]" * 512
    assert kv("JSON.DEL", "k", '$..[?@>=""]') == 1


@pytest.mark.parametrize(
    ("precision", "pi"), [("BF16", 3.14), ("fp16", 3.14), ("FP32", 3.1415927), ("FP64", 3.14159265358)]
)
def test_fpha_rounds_the_numbers_of_arrays(kv: EngineClient, precision: str, pi: float) -> None:
    kv("JSON.SET", "k", "$", '{"v":[[3.14159265358,0.3,1]],"n":1}', "FPHA", precision)
    with refused("value out of range for F16"):
        kv("JSON.SET", "k", "$", "[1e5]", "FPHA", "FP16")
    assert kv("JSON.GET", "k") == f'{{"v":[[{pi},0.3,1.0]],"n":1}}'


def test_the_first_member_of_a_bson_document_is_stored(kv: EngineClient) -> None:
    bson = bytes.fromhex("1d000000 036400 15000000 0261000200000062 00 106e0007000000 00 00")
    kv("JSON.SET", "k", "$", bson, "FORMAT", "BSON")
    for end in range(len(bson)):
        assert kv.raw("JSON.SET", "k", "$", bson[:end], "FORMAT", "BSON").startswith(b"-ERR invalid BSON")
    assert document(kv) == {"a": "b", "n": 7}


def test_mset_skips_a_path_whose_match_it_has_removed(kv: EngineClient) -> None:
    kv("JSON.SET", "k", "$", '{"a":[1]}')
    kv("JSON.MSET", "k", "$.a", "{}", "k", "$.a[0]", 2, "k", "$.b", 3)
    assert document(kv) == {"a": {}, "b": 3}


def test_a_large_document_is_returned_in_every_form(kv: EngineClient) -> None:
    kv("JSON.SET", "k", "$", json.dumps(LARGE))
    formatted = kv("JSON.GET", "k", "INDENT", "  ", "NEWLINE", "\n", "SPACE", " ")
    assert formatted == json.dumps(LARGE, indent=2, ensure_ascii=False)
    assert kv.other(resp3=True)("JSON.GET", "k", "FORMAT", "EXPAND", "$") == [[LARGE]]
    assert kv("JSON.RESP", "k", "$..n") == list(range(1500))
    assert kv("JSON.ARRINDEX", "k", ".list", '{"tags":["a",[]],"n":1400}', 1000) == 1400
    script = "return redis.call('JSON.OBJKEYS', KEYS[1], '.map')"
    assert kv("EVAL", script, 1, "k") == kv.other(resp3=True)("EVAL", script, 1, "k") == list(LARGE["map"])


def test_changes_of_a_large_document_leave_its_copy_alone(kv: EngineClient) -> None:
    kv("JSON.SET", "k", "$", json.dumps(LARGE))
    kv("COPY", "k", "copy")
    assert kv("JSON.DEL", "k", "$.list[?@.n>=1000]") == 500
    assert kv("JSON.DEL", "k", "$.list[*].tags") == 1000
    assert kv("JSON.ARRTRIM", "k", ".list", 300, -301) == 400
    assert kv("JSON.DEL", "k", "$.map[?@>0]") == 1499
    assert kv("JSON.STRAPPEND", "k", ".text", json.dumps(LARGE["text"])) == 90_000
    assert document(kv) == {
        "list": [{"n": n} for n in range(300, 700)],
        "map": {"name 0": 0},
        "text": LARGE["text"] * 2,
    }
    assert json.loads(kv("JSON.GET", "copy")) == LARGE


def interleaved(kv: EngineClient, monkeypatch: pytest.MonkeyPatch, long: str, short: str) -> tuple[Any, int]:
    """The reply to a long request, and how often another client ran a short one meanwhile."""
    kv("JSON.SET", "k", "$", json.dumps([0] * 2000))
    monkeypatch.setattr("shardkv.state.modules.stepped_command.SLICE_SECONDS", 0)
    # The compiled matcher would answer in one step, since the document is small.
    monkeypatch.setattr("shardkv.types.json.paths.match_at_once", lambda *_: None)
    kv.engine.keys.services.scheduler = lambda: None
    other, turns = kv.other(), 0
    kv.send(*long.split())
    while kv.session.blocked is not None:
        other(*short.split())
        turns += 1
        kv.wait(2)
    assert turns > 3
    return plain(decode(kv.taken())), turns


def test_a_long_read_sees_one_version(kv: EngineClient, monkeypatch: pytest.MonkeyPatch) -> None:
    reply, _ = interleaved(kv, monkeypatch, "JSON.GET k $[*]", "JSON.NUMINCRBY k $[-1] 1")
    assert json.loads(reply) == [0] * 2000


def test_a_long_request_is_freed_without_the_cycle_collector(kv: EngineClient, monkeypatch: pytest.MonkeyPatch) -> None:
    gc.disable()
    try:
        interleaved(kv, monkeypatch, "JSON.GET k $[*]", "PING")
        assert not [holder for holder in gc.get_referrers(kv.session) if isinstance(holder, SteppedCommand)]
    finally:
        gc.enable()


def test_a_long_write_ends_and_loses_no_other_write(kv: EngineClient, monkeypatch: pytest.MonkeyPatch) -> None:
    reply, turns = interleaved(kv, monkeypatch, "JSON.NUMINCRBY k $[*] 1", "JSON.NUMINCRBY k $[0] 1")
    assert json.loads(reply) == document(kv) == [turns + 1] + [1] * 1999


def test_a_long_write_does_not_bring_back_a_deleted_key(kv: EngineClient, monkeypatch: pytest.MonkeyPatch) -> None:
    reply, _ = interleaved(kv, monkeypatch, "JSON.DEL k $[1:]", "DEL k")
    assert (reply, kv("EXISTS", "k")) == (0, 0)
