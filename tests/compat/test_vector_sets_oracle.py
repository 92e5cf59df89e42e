"""Vector sets answer as redis-server 8.2 does, score by score, and each loads what the other has dumped.

Which of equally distant elements come first is not compared, nor how Redis spells the name in an error.
"""

import re
import struct
from collections.abc import Iterator
from random import Random

import pytest

from tests.compat.versions import VECTOR_SETS
from tests.support.differential import requests_of
from tests.support.engine_client import EngineClient, Word, decode
from tests.support.oracle import RedisOfWheel
from tests.support.wire import Client

pytestmark = pytest.mark.extended

EDGES = r"""
SET s x
VADD
VADD k FP32 xxx a
VADD k VALUES 3 1 2 3
VADD k VALUES 3 1 2
VADD k VALUES 0 a
VADD k VALUES 3 1 2 nan a
VADD k VALUES 3 1 2 1e400 a
VADD k REDUCE 0 VALUES 3 1 2 3 a
VADD k VALUES 3 1 2 3 a EF 0
VADD k VALUES 3 1 2 3 a EF
VADD k VALUES 3 1 2 3 a M 3
VADD k VALUES 3 1 2 3 a M 4097
VADD k VALUES 3 1 2 3 a FOO
VADD s VALUES 3 1 2 3 a
EXISTS k
VADD k VALUES 3 1 2 3 a
VADD k VALUES 3 3 -2 .5 b SETATTR {"year":1990,"tags":["x"]} EF 20 Q8 CAS
VADD k VALUES 3 0 0 0 z
VADD k VALUES 3 1 2 0x1p3 a
VADD k VALUES 3 1 2 3 c NOQUANT
VADD k VALUES 3 1 2 3 c M 5
VADD k VALUES 2 1 2 c
VADD k REDUCE 3 VALUES 3 1 2 3 c
VADD p REDUCE 2 VALUES 4 1 2 3 4 a NOQUANT
VADD p REDUCE 2 VALUES 5 1 2 3 4 5 b NOQUANT
VADD p VALUES 4 1 2 3 4 b NOQUANT
VADD p REDUCE 2 VALUES 4 -1 2 3 -4 b NOQUANT
VSIM p VALUES 4 1 2 3 4 WITHSCORES
VSIM p VALUES 2 1 2 WITHSCORES
VSIM p VALUES 3 1 2 3
VSIM p ELE b WITHSCORES
VCARD k
VCARD nokey
VCARD s
VDIM k
VDIM p
VDIM nokey
VEMB k a
VEMB k a RAW
VEMB p a raw
VEMB k a FOO
VEMB k nobody
VEMB nokey a
VLINKS k nobody
VLINKS nokey a WITHSCORES
VLINKS k a FOO
VGETATTR k b
VGETATTR k a
VGETATTR nokey a
VSETATTR k a {"year":2001}
VSETATTR k b ""
VSETATTR k nobody {}
VSETATTR nokey a {}
VISMEMBER k a
VISMEMBER k nobody
VISMEMBER nokey a
VINFO nokey
VINFO s
VRANDMEMBER nokey
VRANDMEMBER nokey 3
VRANDMEMBER k 0
VRANDMEMBER k x
VSIM nokey FOO x
VSIM s ELE a
VSIM k ELE nobody
VSIM k FOO x
VSIM k ELE b WITHSCORES
VSIM k ELE b WITHATTRIBS
VSIM k ELE b WITHSCORES WITHATTRIBS COUNT 2
VSIM k ELE b EPSILON 0.4 WITHSCORES TRUTH NOTHREAD
VSIM k ELE b EPSILON 0
VSIM k ELE b COUNT 0
VSIM k ELE b COUNT
VSIM k ELE b EF 0
VSIM k ELE b FILTER-EF 0
VSIM k ELE b FOO
VSIM k ELE b FILTER ".year > 2000" FILTER-EF 10
VSIM k ELE b FILTER ".year >"
VSIM k ELE b FILTER ".year = 3"
TYPE k
OBJECT ENCODING k
DEBUG DIGEST-VALUE k p
VREM k nobody
VREM nokey a
VREM k a
VREM k b
VREM k z
EXISTS k
"""

VALUES = ['"a"', '"b"', "1", "2.5", "-1", "0", ".a", ".b", ".c", ".d", "null", "[1,'a']", '""', '"5"']
BINARY = ["**", "*", "/", "%", "+", "-", ">", ">=", "<", "<=", "==", "!=", "in", "and", "&&", "or", "||"]
ATTRIBUTES = [
    '{"a":1,"b":"a","c":[1,"a",null],"d":null}',
    '{"a":-2.5,"b":"","c":{"a":"}"},"d":true}',
    '{"d" : "q\\"u\\u00e9" , "a":"5"}',
    '{"a":1.2.3,"b":"ab"}',
    "[1]",
]


@pytest.fixture(scope="module")
def server() -> Iterator[RedisOfWheel]:
    """A redis-server that has vector sets."""
    with RedisOfWheel(save="", appendonly="no", enable_debug_command="yes") as server:
        yield server


def a_client(*, resp3: bool = False) -> EngineClient:
    """A client of an engine that allows DEBUG."""
    kv = EngineClient(resp3=resp3)
    kv.engine.config.enable_debug_command = "yes"
    return kv


def _spelled(reply: bytes) -> bytes:
    """A reply with lower-case command names, and numbers cut to the digits that all servers agree on."""
    if reply[:1] == b"-":
        return re.sub(rb"'V[A-Z]+'", lambda name: name[0].lower(), reply)
    return re.sub(rb"(\$\d+\r\n)?(-?\d+\.\d{12})\d+", lambda number: number[2], reply)


@pytest.mark.parametrize("resp3", [False, True])
def test_odd_words_and_errors(server: RedisOfWheel, resp3: bool) -> None:
    ours = a_client(resp3=resp3)
    with server.client(resp3=resp3) as theirs:
        theirs.must("FLUSHALL")
        for words in requests_of(EDGES):
            assert _spelled(ours.raw(*words)) == _spelled(theirs.raw(*words)), words


def test_commands_are_described_alike_but_for_name_and_arity(server: RedisOfWheel) -> None:
    with server.client() as theirs:
        for name in VECTOR_SETS - {"vrange"}:
            [got], [expected] = (decode(side.raw("COMMAND", "INFO", name)) for side in (EngineClient(), theirs))
            assert got[2:] == expected[2:], name


def _an_expression(random: Random, depth: int) -> str:
    if not depth:
        return random.choice(VALUES)
    inner = _an_expression(random, depth - 1)
    if random.random() < 0.3:
        return random.choice(["({})", "!{}", "not {}", "{} 1", "({}"]).format(inner)
    return f"{inner} {random.choice(BINARY)} {_an_expression(random, depth - 1)}"


def test_filters_want_the_same_elements(server: RedisOfWheel, seed: int) -> None:
    random = Random(seed)
    ours = a_client()
    with server.client() as theirs:
        theirs.must("FLUSHALL")
        for number, attributes in enumerate(ATTRIBUTES):
            for side in (ours.raw, theirs.raw):
                side("VADD", "k", "VALUES", 2, 1, number, number, "SETATTR", attributes)
        for _ in range(1500):
            expression = _an_expression(random, random.randint(1, 3))
            words = ("VSIM", "k", "VALUES", 2, 1, 1, "FILTER", expression)
            assert ours.raw(*words) == theirs.raw(*words), expression


def _blob(random: Random, dimension: int) -> bytes:
    return struct.pack(f"<{dimension}f", *(random.gauss(0, 1) for _ in range(dimension)))


def _fill(ours: EngineClient, theirs: Client, random: Random, options: tuple[str, ...]) -> None:
    """The same 200 elements for both, some of which are then removed."""
    reduced = options[:2] if options[:1] == ("REDUCE",) else ()
    for number in range(200):
        words: list[Word] = ["VADD", "k", *reduced, "FP32", _blob(random, 24), number, *options[len(reduced) :]]
        assert ours.raw(*words) == theirs.raw(*words)
        if number % 4 == 3:
            assert ours.raw("VREM", "k", number - 2) == theirs.raw("VREM", "k", number - 2)


@pytest.mark.parametrize("options", [(), ("NOQUANT", "M", "5"), ("BIN", "SETATTR", "{}"), ("REDUCE", "7")])
def test_dumped_vector_sets_restore_in_both_directions(
    server: RedisOfWheel, seed: int, options: tuple[str, ...]
) -> None:
    random = Random(seed)
    ours = a_client()
    with server.client() as theirs:
        theirs.must("FLUSHALL")
        _fill(ours, theirs, random, options)
        payloads = decode(ours.raw("DUMP", "k")), decode(theirs.raw("DUMP", "k"))
        assert theirs.raw("RESTORE", "other", 0, payloads[0]) == b"+OK\r\n"
        assert ours.raw("RESTORE", "other", 0, payloads[1]) == b"+OK\r\n"
        digests = [decode(side.raw("DEBUG", "DIGEST-VALUE", "k", "other")) for side in (ours, theirs)]
        assert len({*digests[0], *digests[1]}) == 1
        for key in ("k", "other"):
            for _ in range(10):
                words = ("VSIM", key, "FP32", _blob(random, 24), "WITHSCORES", "COUNT", 1, "TRUTH")
                got, expected = (decode(side.raw(*words)) for side in (ours, theirs))
                assert float(got[1]) == pytest.approx(float(expected[1]))  # several may be equally near
        for _, value in ours.db.items():
            value.check()
