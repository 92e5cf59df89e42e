"""The fast path and the kernels do what the plain Python code does."""

import sys
from importlib import import_module
from importlib.util import find_spec, module_from_spec
from random import Random
from types import ModuleType
from unittest.mock import patch

import pytest

from shardkv.types.json.access import children, text_of
from shardkv.types.json.codec import dumps
from shardkv.types.json.nodes import OBJECT, Location, Node, finish
from shardkv.types.json.parsing import parse
from shardkv.types.json.paths import path_of
from tests.support.recordings import Player
from tests.types.json import examples

KERNELS = "shardkv.types.json.kernels"
kernels = import_module(KERNELS)


def uncompiled(name: str) -> ModuleType:
    """A second copy of a module, which does not find the kernels."""
    spec = find_spec(f"shardkv.types.json.{name}")
    assert spec is not None
    assert spec.loader is not None
    module = module_from_spec(spec)
    with patch.dict(sys.modules, {KERNELS: None}):
        spec.loader.exec_module(module)
    return module


def test_texts_are_scanned_alike(rng: Random) -> None:
    plain = uncompiled("scanning")
    for size in [8] * 500 + [600] * 30:
        text = examples.text(rng, size).replace(b"-7", rng.choice([b"-0", b"1" * 20, b"-" + b"1" * 19, b"1e-0"]))
        assert kernels.is_ordinary(text, 2) == plain.is_ordinary(text, 2), text
        text = examples.damaged(rng, text)
        start, limit = sorted(rng.choices(range(len(text) + 1), k=2))
        assert kernels.run_end(text, start) == plain.run_end(text, start), text
        assert kernels.string_end(text, start, limit) == plain.string_end(text, start, limit), text


def test_pages_are_split_alike(rng: Random) -> None:
    plain = uncompiled("scanning")
    for page in [b"[]", b"{}", *(dumps(examples.value(rng)) for _ in range(300))]:
        assert (kernels.count(page), kernels.values(page)) == (plain.count(page), plain.values(page))
        assert page[0] != OBJECT or kernels.names(page) == plain.names(page)
        assert all(kernels.offset(page, n) == plain.offset(page, n) for n in range(plain.count(page)))


def test_names_are_indexed_alike() -> None:
    plain = uncompiled("name_index")
    names = [b'"%d"' % (number % 2000) for number in range(2100)]
    index, added = kernels.extended(b"", names, 7)
    assert (index, added) == plain.extended(b"", names, 7)
    assert all(kernels.candidates(index, name) == plain.candidates(index, name) for name in [*names, b'"x"'])


def test_values_are_found_and_replaced_alike(rng: Random) -> None:
    access, editing = uncompiled("access"), uncompiled("editing")
    for _ in range(100):
        node = root = finish(parse(examples.text(rng, rng.choice([20, 1500]))))
        location: Location = ()
        while members := list(children(node)):
            for other in (b'"a"', b'"none"', 0, -1, -9999, len(members)):
                assert kernels.find(root, (*location, other)) == access.find(root, (*location, other))
            key, node = rng.choice(members)
            location += (key,)
            assert kernels.find(root, location) == node
            if changed := kernels.replace_in_page(root, location, b"[1]"):
                assert text_of(changed) == text_of(editing.replaced(root, location, b"[1]"))


def matched_alike(root: Node, word: bytes) -> bool:
    """Whether the compiled matcher took the path. If so it must have found what the walk finds."""
    path = path_of(word)
    array = path.array_at_once(root)
    if array is not None:
        assert array == b"[%b]" % b",".join(text_of(match[1]) for match in path.matches(root) if match), word
    return array is not None


def test_paths_are_matched_alike(rng: Random) -> None:
    roots = [finish(parse(examples.text(rng, size))) for size in [1, 4, 20, 20, 600] * 4]
    paths = [examples.path(rng) for _ in range(400)]
    paths += [b"$..[?@>0]", b"$..*..a", b"$..[-2:]", b"$..[1:9:3]", b"$..[-9,1]", b"$..[?(@.a&&(@.b||@[0]!=1))].*"]
    assert sum(matched_alike(root, path) for root in roots for path in paths) > 5000


@pytest.mark.parametrize("sign", [b"<", b"<=", b">", b">=", b"==", b"!="])
def test_scalars_are_compared_alike(sign: bytes) -> None:
    left: object
    scalars = [*examples.SCALARS, 0.1, 0.30000000000000004, 0.3, 2**53 + 1, 2.0**53, -1e-7, "a b", "a\n", "é", "q"]
    for left in [*scalars, [], {}]:
        assert matched_alike(finish(parse(dumps([[left, right] for right in scalars]))), b"$[?@[0]%b@[1]]" % sign)


def assert_alike(requests: list[list[bytes]], resp3: bool) -> None:
    plain, fast_path = Player(resp3=resp3), Player(resp3=resp3, fast_path=True)
    for words in requests:
        reply = plain.ask(words)
        assert b"see the server log" not in reply, words
        assert (fast_path.ask(words), fast_path.stream) == (reply, plain.stream), words
    ours, theirs = (player.client.engine.statistics.stats for player in (fast_path, plain))
    assert (ours.hits, ours.misses) == (theirs.hits, theirs.misses)


@pytest.mark.parametrize("resp3", [False, True])
def test_the_fast_path_answers_random_requests_alike(rng: Random, resp3: bool) -> None:
    requests = [[b"SET", b"string", b"1"], [b"JSON.GET", b"k", b"space"]]
    for _ in range(60):
        requests.append([b"JSON.SET", b"k", b"$", examples.text(rng, rng.choice([4, 8, 8, 20, 500]))])
        requests += (examples.request(rng, rng.choice([b"k"] * 8 + [b"other", b"string"])) for _ in range(20))
        requests.append([b"JSON.GET", b"k", examples.damaged(rng, examples.path(rng))])
        requests.append([b"JSON.SET", b"other", b"$", examples.damaged(rng, rng.choice([b'"ab"', b"10"]))])
        requests.append([b"JSON.MGET", b"k", b"missing", b"other", b"$"])
    assert_alike(requests, resp3)


def test_the_fast_path_grows_a_nested_array_alike() -> None:
    lines = [b'JSON.SET k $ {"a":[{"b":[]}],"n":0}']
    for number in range(400):
        lines += [
            b'JSON.ARRAPPEND k $.a[0].b "%0200d" %d' % (number, number),
            b"JSON.NUMINCRBY k .a[0].b[-1] 0.5",
            b"JSON.SET k $.a[-1].b[%d] %d" % (number, number),
            b"JSON.ARRLEN k $.a",
        ]
    assert_alike([line.split() for line in (*lines, b"JSON.GET k")], resp3=False)
