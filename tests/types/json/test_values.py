"""Parsing and editing agree with Python's own JSON, lists and dicts, and keep trees consistent."""

import json
from itertools import count
from random import Random
from typing import Any

import pytest

from shardkv.errors import ReplyError
from shardkv.types.json import access, building, editing, parsing
from shardkv.types.json.codec import dumps, rewritten
from shardkv.types.json.nodes import FANOUT, OBJECT, PAGE, Member, Node, Part, Tree, finish, size_of
from shardkv.types.json.parsing import parse
from tests.types.json import examples


def stored(value: object) -> Node:
    return finish(parse(json.dumps(value).encode()))


def counted(part: Part) -> int:
    """The count of a part, after checking everything below it."""
    if isinstance(part, bytes):
        return access.length(part)
    if isinstance(part, Member):
        assert_consistent(part.value)
        return 1
    assert part.counts == tuple(map(counted, part.parts))
    assert all(part.counts)
    assert 0 < len(part.parts) <= FANOUT
    assert (part.length, part.size) == (sum(part.counts), sum(map(size_of, part.parts)))
    return part.length


def assert_consistent(node: Node) -> None:
    if isinstance(node, Tree):
        length = counted(node)
        if node.kind == OBJECT:
            assert [access.position_of(node, name) for name in access.names(node)] == list(range(length))


def assert_holds(node: Node, model: object) -> None:
    assert_consistent(node)
    assert access.text_of(node) == b"".join(access.chunks(node)) == dumps(model)


def outcome(text: bytes) -> bytes | str:
    try:
        return access.text_of(finish(parse(text)))
    except ReplyError as error:
        return error.text


@pytest.fixture(autouse=True, params=["as configured", "in steps, with tall trees"])
def _layout(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    if request.param != "as configured":
        monkeypatch.setattr(parsing, "_paged", None)
        monkeypatch.setattr(parsing, "_compacted", None)
        for module in (editing, building):
            monkeypatch.setattr(module, "FANOUT", 4)


def test_a_text_of_any_size_keeps_its_value(rng: Random) -> None:
    for _ in range(60):
        text = examples.text(rng, rng.choice([1, 30, 500, 3000]))
        assert_holds(finish(parse(text)), json.loads(text))


def test_the_shortcuts_and_the_exact_parser_agree_on_damaged_texts(
    rng: Random, monkeypatch: pytest.MonkeyPatch
) -> None:
    texts = [examples.damaged(rng, examples.text(rng, size)) for size in [6] * 1500 + [400] * 30]
    fast = list(map(outcome, texts))
    monkeypatch.setattr(parsing, "_compact", lambda text, depth: None if depth else rewritten(text))
    for text, expected in zip(texts, fast, strict=True):
        assert outcome(text) == expected, text
        if isinstance(expected, bytes):
            assert json.loads(text, parse_int=float) == json.loads(expected, parse_int=float)


@pytest.mark.parametrize("ascii_only", [False, True])
def test_a_long_string_may_be_cut_at_any_character(ascii_only: bool) -> None:
    for shift in range(23):
        text = "x" * shift + '😀é\\"' * 2500
        node = finish(parse(json.dumps(text, ensure_ascii=ascii_only).encode()))
        assert_holds(node, text)
        assert access.length(node) == len(text.encode())


def test_a_decimal_becomes_the_shortest_text_of_the_nearest_float(rng: Random) -> None:
    for _ in range(3000):
        whole, fraction = (rng.randrange(10 ** rng.randrange(12)) for _ in range(2))
        text = b"%b%d.%0*d" % (rng.choice([b"", b"-"]), whole, rng.randrange(12), fraction)
        assert outcome(text) == dumps(float(text))
    assert outcome(b"[%b]" % b",".join([b'1e15,"%b"' % (b"x" * 50)] * 200)) == dumps([1e15, "x" * 50] * 200)


def test_an_error_in_a_large_text_has_its_line_and_column() -> None:
    assert outcome(b"[" + b"1234567,\n" * 40_000 + b" 1,,2]") == "expected value at line 40001 column 4"


def test_a_repeated_name_keeps_its_first_place_and_last_value(rng: Random) -> None:
    members = (b'"n%d":%b' % (rng.randrange(400), examples.text(rng, 1 if n % 60 else 600)) for n in range(900))
    text = b"{%b}" % b",".join(members)
    assert_holds(finish(parse(text)), json.loads(text))


def test_names_with_the_same_hash_stay_apart() -> None:
    seen: dict[int, int] = {}
    second = next(n for n in count() if seen.setdefault(hash(b'"%d"' % n) & 0xFFFFFFFF, n) != n)
    first = seen[hash(b'"%d"' % second) & 0xFFFFFFFF]
    node = stored({first: 1, "between": "x" * 2 * PAGE, second: 2})
    node = editing.replaced(node, (b'"%d"' % second,), b"3")
    assert [access.find(node, (b'"%d"' % name,)) for name in (first, second)] == [b"1", b"3"]
    assert_holds(editing.without_member(node, b'"%d"' % first), {second: 3, "between": "x" * 2 * PAGE})


def test_an_array_behaves_as_a_list_and_old_versions_stay(rng: Random) -> None:
    model: list[Any] = list(range(3000))
    node = stored(model)
    versions = []
    for turn in range(200):
        start, size = rng.choice([0, len(model), rng.randint(0, len(model))]), rng.choice([1, 1, 9, 500])
        if rng.random() < 0.5:
            model[start:start] = new = rng.choice([[turn] * size, [examples.value(rng, size)]])
            node = editing.extended(node, start, stored(new))
        else:
            node = editing.spliced(node, start, min(start + size, len(model)), [])
            del model[start : start + size]
        versions.append((node, model.copy()))
    for version in versions[::10]:
        assert_holds(*version)


def test_an_object_behaves_as_a_dict_while_it_grows_and_shrinks(rng: Random) -> None:
    model: dict[str, Any] = {}
    node: Node = b"{}"
    versions = []
    for _ in range(500):
        name = f"member number {rng.randrange(400)}"
        model[name] = examples.value(rng, 1 if rng.random() < 0.97 else 500)
        node = editing.with_member(node, dumps(name), stored(model[name]))
        versions.append((node, model.copy()))
    for name in rng.sample(list(model), len(model)):
        node = editing.without_member(node, dumps(name))
        last = model.popitem()
        model = dict(last if member[0] == name else member for member in model.items())
        versions.append((node, model.copy()))
    assert node == b"{}"
    for version in versions[::40]:
        assert_holds(*version)
