"""The expression language, beyond what the recordings of Redis Stack cover."""

import math
from random import Random

import pytest

from shardkv.errors import ReplyError
from shardkv.types.search.expressions.functions import FUNCTIONS
from shardkv.types.search.expressions.operators import BINARY
from shardkv.types.search.expressions.parser import parse_expression
from shardkv.types.search.expressions.values import NULL, Null, Value

ROW = {b"n": 7.0, b"t": "École".encode(), b"l": (b"a", 1.0), b"raw": b"\xff\0%", b"big": b"x" * 600_000, b"a-b": 1.0}
ATOMS = ["0", "-1", "2.5", "1e308", "inf", "(0/0)", "NULL", "''", "'%s'", "'%Y%Y'", "'1,2'", "@n", "@t", "@l", "@raw"]


def value_of(text: str) -> Value:
    expression = parse_expression(text.encode())
    return expression.evaluate([ROW.get(name) for name in expression.properties])


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("2+3*4^2", 50),
        ("2^3^2", 512),
        ("@n-1-2", 4),
        ("1 || 0 && 0", 1),
        ("!1 == 2", 1),
        ("-1/0", -math.inf),
        ("-7 % 3", -1),
        (r"@a\-b", 1),
        ("'10' < 9", 0),
        ("'10' < '9'", 1),
        ("exists(@no) && @no > 1", 0),
        ("case(@n > 5, 'big', @no)", b"big"),
        ("lower(@t)", "école".encode()),
        ("contains('aaa', 'aa')", 2),
        ("parsetime('2020-01-02T03:04:05Z', '%FT%TZ')", 1577934245),
        ("timefmt(86400, '%s %%s')", b"86400 %s"),
        ("day(-1)", NULL),
    ],
)
def test_an_expression_has_its_value(text: str, value: Value) -> None:
    assert value_of(text) == value


def test_a_long_chain_of_alternatives_is_not_deep() -> None:
    assert value_of(" || ".join(f"@n == {number}" for number in range(2000, 0, -1))) == 1


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("(" * 5000, "levels deep"),
        ("!" * 5000 + "1", "levels deep"),
        ("1" + "+1" * 500, "levels deep"),
        ("1" + "&&1" * 6000, "tokens"),
        ("format('%s%s', @big, @big)", "longer than"),
        ("__import__('os')", "Unknown function"),
        ("@t.upper()", "offset 2"),
    ],
    ids=lambda text: text[:20],
)
def test_a_runaway_or_foreign_expression_is_refused(text: str, error: str) -> None:
    with pytest.raises(ReplyError, match=error):
        value_of(text)


def random_expression(rng: Random, depth: int) -> str:
    if not depth or rng.random() < 0.3:
        return rng.choice(ATOMS)
    if rng.random() < 0.4:
        sign = rng.choice([*BINARY, b"&&", b"||"]).decode()
        return f"({random_expression(rng, depth - 1)} {sign} {random_expression(rng, depth - 1)})"
    name, function = rng.choice(list(FUNCTIONS.items()))
    count = rng.randint(function.least, min(4, function.most))
    return f"{name}({', '.join(random_expression(rng, depth - 1) for _ in range(count))})"


@pytest.mark.parametrize("seed", range(3))
def test_any_text_gives_a_value_or_an_error_reply(seed: int) -> None:
    rng, values = Random(seed), 0
    for _ in range(2000):
        text = random_expression(rng, 3)
        if rng.random() < 0.3:
            at = rng.randrange(len(text))
            text = text[:at] + rng.choice("()'\"\\@,!-.e \0é") + text[at + rng.randrange(3) :]
        try:
            assert type(value_of(text)) in (float, bytes, tuple, Null), text
        except ReplyError:
            continue
        values += 1
    assert values > 500
