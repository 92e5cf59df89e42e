"""Seeded random documents, paths and requests."""

import json
from random import Random
from typing import Any

NAMES = ["a", "b", "c", "ab", "d-1", "é", "x y"]
SCALARS = [None, True, False, 0, 1, 2, -7, 2**63 - 1, 2**63, 0.5, 1.0, -0.0, 1e16, "", "a", "ab", 'q"\\,]}', "é😀\n\0"]
_SELECTORS = [".a", ".b", ".c", ".ab", ".d-1", "[0]", "[1]", "[-1]", "[-9]", "[70]", '["é"]', "['x y']"]
_BRANCHING = [".*", "..a", "..*", "..[0]", "[1:]", "[:-1:2]", "[0,2]", "['b','a']"]
_OPERANDS = ["@", "@.a", "@[0]", "@..b", "$.a", "1", "0.5", '"a"', "'^.b'", "true", "null"]
_NOISE = [*(bytes([byte]) for byte in b"[]{}(),:.*?@$\"'\\ -+01eEau\n\0\xff"), b"\\ud83d", b"&&", b"==", b"9" * 20]


def value(rng: Random, size: int = 12) -> Any:
    """A value with about ``size`` scalars."""
    if size <= 1:
        return rng.choice([*SCALARS, [], {}])
    if size > 100 and rng.random() < 0.1:
        return "".join(rng.choices('ab é😀"\\\n', k=size * 8))
    count = rng.choice([1, 2, 3, 5, size // 4 + 1, size])
    members = [value(rng, rng.choice([1, size // count, size // count])) for _ in range(count)]
    if rng.random() < 0.5:
        return members
    names = [*rng.sample(NAMES[:3], 3), *NAMES[3:], *(f"name{number}" for number in range(count))]
    return dict(zip(names, members, strict=False))


def text(rng: Random, size: int = 12) -> bytes:
    """A JSON text in one of several styles."""
    return json.dumps(value(rng, size), ensure_ascii=rng.random() < 0.5, indent=rng.choice([None, None, 1])).encode()


def _condition(rng: Random) -> str:
    test = rng.choice(_OPERANDS[:5]) + rng.choice(["==", "!=", "<", ">=", " =~ "]) + rng.choice(_OPERANDS)
    if rng.random() < 0.3:
        return f"({test}{rng.choice(['&&', ' || '])}{_condition(rng)})"
    return test if rng.random() < 0.8 else rng.choice(_OPERANDS)


def path(rng: Random) -> bytes:
    """A valid JSONPath or legacy path."""
    kinds = [_SELECTORS, _SELECTORS[:3], _SELECTORS[5:8], _BRANCHING, [f"[?{_condition(rng)}]"]]
    steps = "".join(rng.choice(rng.choice(kinds)) for _ in range(rng.choice([0, 1, 1, 1, 2, 2, 3])))
    return ("$" + steps if rng.random() < 0.7 else rng.choice([steps, steps.removeprefix(".")]) or ".").encode()


def damaged(rng: Random, original: bytes) -> bytes:
    """The bytes with something inserted, replaced, removed or cut off."""
    at = rng.randrange(len(original) + 1)
    return original[:at] + rng.choice([b"", b"", *_NOISE]) + original[at + rng.choice([0, 0, 1, 1, 2, len(original)]) :]


def request(rng: Random, key: bytes = b"k") -> list[bytes]:
    """A request of any JSON command."""
    new, where = text(rng, rng.choice([1, 1, 1, 1, 4, 4, 4, 400])), path(rng)
    start, stop = (b"%d" % rng.choice([0, 1, 2, -1, -2, 99, -99]) for _ in range(2))
    number = rng.choice([b"1", b"-3", b"0.5", b"2", b"1e308", b"true"])
    arguments = {
        b"SET": [new, *rng.choice([[], [], [b"NX"], [b"XX"]])],
        b"GET": rng.choice([[], [], [b"INDENT", b"\t", b"NEWLINE", b"\n", b"SPACE", b" "]]),
        b"ARRAPPEND": [new, number][: rng.randint(1, 2)],
        b"ARRINSERT": [start, number, new],
        b"ARRINDEX": [text(rng, 1), start, stop][: rng.randint(1, 3)],
        b"ARRPOP": [start],
        b"ARRTRIM": [start, stop],
        b"STRAPPEND": [rng.choice([b'""', b'"\\u00e9\\n"', b'"%b"' % (b"s" * 1500), b"1"])],
        **{name: [new] for name in (b"MERGE", b"MSET")},
        **{name: [number] for name in (b"NUMINCRBY", b"NUMMULTBY", b"NUMPOWBY")},
        **{name: [] for name in b"MGET RESP TYPE STRLEN ARRLEN OBJLEN OBJKEYS TOGGLE CLEAR DEL".split()},
    }
    name = rng.choice(list(arguments))
    return [b"JSON." + name, key, where, *arguments[name]]
