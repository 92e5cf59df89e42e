"""Paths and their regular expressions: results beyond the recordings, and limits."""

import re
from random import Random

import pytest

from shardkv.errors import ReplyError
from shardkv.types.json import paths
from shardkv.types.json.api import Document, compile_path, dumps, select, select_texts
from shardkv.types.json.nodes import finish
from tests.support.engine_client import EngineClient
from tests.types.json import examples


def matching(source: str, texts: list[str]) -> list[str]:
    return select(Document(dumps({"regex": source, "texts": texts})), compile_path(b"$.texts[?@=~$.regex]"))


@pytest.mark.parametrize(
    "path",
    ["$" + ".a" * 5000, f"$.a[{'0,' * 5000}0]", f"$.a[?{'@==0||' * 2000}@==1]", f"$.a[?@ in [{'1,' * 5000}1]]"],
    ids=["names", "indexes", "conditions", "array"],
)
@pytest.mark.parametrize("ending", ["", "]"], ids=["valid", "invalid"])
def test_a_long_path_is_parsed_once_and_in_steps(path: str, ending: str, monkeypatch: pytest.MonkeyPatch) -> None:
    steps = paths.read_path((path + ending).encode())
    for _ in range(30):
        next(steps)
    parsed = finish(steps)
    monkeypatch.delattr(paths, "parse_path")
    assert parsed.is_valid == (not ending)


def test_indexes_get_values_and_texts() -> None:
    document, path = Document(b'{"a":[1,{"b":"x"}]}'), compile_path(b"$.a[*]")
    assert (select(document, path), select_texts(document, path)) == ([1, {"b": "x"}], [b"1", b'{"b":"x"}'])
    assert (path.is_single, compile_path(b"a[0]").is_single) == (False, True)


def test_a_damaged_path_is_evaluated_or_refused_with_its_position(rng: Random) -> None:
    document, errors = Document(dumps(examples.value(rng))), []
    for _ in range(2000):
        try:
            select(document, compile_path(examples.damaged(rng, examples.path(rng))))
        except ReplyError as error:
            errors.append(error.text)
    assert {error[:17] for error in errors} == {"Error occurred on", "Couldn't parse as", "ERR computed/proj"}


def random_regex(rng: Random, depth: int) -> str:
    if not depth:
        return rng.choice(["a", "b", ".", "[ab]", "[^a]", r"\w", r"\s", "^", "$", r"\b", ""])
    left, right = random_regex(rng, depth - 1), random_regex(rng, rng.randrange(depth))
    repeat = rng.choice(["*", "+", "?", "+?", "{2}", "{0,2}", "{2,}"])
    return rng.choice([left + right, f"{left}|{right}", f"({left}){repeat}{right}", f"(?i:{left})"])


def test_regular_expressions_match_what_python_matches(rng: Random) -> None:
    for _ in range(400):
        source = rng.choice(["%s", "^(%s)$"]) % random_regex(rng, 3)
        texts = ["".join(rng.choices("aabA é", k=rng.randrange(6))) for _ in range(10)]
        assert matching(source, texts) == [text for text in texts if re.search(source, text)], source


@pytest.mark.parametrize(
    ("source", "matches", "others"),
    [
        (r"^\p{Greek}+$", ["αβ"], ["ab"]),
        ("[[:digit:]]", ["a1"], ["d:"]),
        ("[a-z&&[^aeiou]]", ["b"], ["a&"]),
        (r"\x{1F600}\z", ["😀"], ["😀 "]),
        ("a$", ["a"], ["a\n"]),
        ("(?m)^a$", ["b\na\nc"], ["ba"]),
        ("(?s)a.b", ["a\nb"], ["ab"]),
        ("(?x) a b # comment", ["ab"], ["a b"]),
        ("a(?i)b(?-i)c", ["aBc"], ["Abc", "abC"]),
        (r"(a)\1", [], ["aa"]),
        ("a(?=b)", [], ["ab"]),
        ("(a", [], ["a", "(a"]),
        ("^(a+)+$", ["a" * 500], ["a" * 500 + "!"]),
        ("(.*a){30}!", [], ["a" * 500]),
    ],
)
def test_regular_expressions_have_the_dialect_of_redis(source: str, matches: list[str], others: list[str]) -> None:
    assert matching(source, matches + others) == matches


@pytest.mark.parametrize(
    ("path", "error"),
    [
        ("$" + ".a" * 20_000, "longer than 32768 bytes"),
        ("$[?" + "(" * 500, "more than 64 levels"),
        ("$" + "[?@" * 500, "more than 64 levels"),
        ("$[?@>" + "9" * 400 + "]", "out of range"),
        ("$" + "[0,0]" * 40 + ".x", "too many steps"),
        ('$..[?@=~"((a{999}){999}){999}"]', "too complex"),
        ('$..[?@=~"' + "(" * 500 + '"]', "too complex"),
    ],
    ids=lambda text: text[:20],
)
def test_an_excessive_path_is_refused_and_changes_nothing(kv: EngineClient, path: str, error: str) -> None:
    document = "[" * 40 + '"a"' + "]" * 40
    kv("JSON.SET", "k", "$", document)
    with pytest.raises(ReplyError, match=error):
        kv("JSON.DEL", "k", path)
    assert kv("JSON.GET", "k") == document
