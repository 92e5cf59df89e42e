"""An array behaves as a dict does, its regular expressions as Python's, and the fast path as the Python commands."""

import re
from random import Random

import pytest

from shardkv.errors import ReplyError
from shardkv.values.arrays import CHUNK, ArrayValue
from shardkv.values.regex_search import regex
from tests.support.recordings import Player


def test_an_array_holds_what_a_dict_holds(seed: int) -> None:
    rng, array = Random(seed), ArrayValue()
    model: dict[int, bytes] = {}
    for turn in range(100):
        for index in rng.sample(range(8 * CHUNK), 300):
            assert array.get(index) == model.get(index)
            assert array.set(index, b"%d" % turn) == (index not in model)
            model[index] = b"%d" % turn
        start, end = rng.sample(range(8 * CHUNK), 2)
        inside = sorted((index for index in model if (index - start) * (index - end) <= 0), reverse=start > end)
        assert list(array.items(start, end)) == [(index, model[index]) for index in inside]
        if not turn % 5:
            assert array.delete(start, end) == len([model.pop(index) for index in inside])
        array.check()


def _pattern(rng: Random, depth: int) -> bytes:
    if not depth:
        return rng.choice([b"a", b"B", b".", b"[a-b]", b"[^a]", rb"\w", rb"\S", b"^", b"$", b" "])
    form = rng.choice([b"%b%b", b"(%b|%b)", b"(%b)*%b", b"%b(%b)+", b"(?:%b)?%b", b"(%b){2,3}%b"])
    return form % (_pattern(rng, depth - 1), _pattern(rng, rng.randrange(depth)))


def test_regular_expressions_match_as_in_python(seed: int) -> None:
    rng = Random(seed)
    for _ in range(300):
        pattern, nocase = _pattern(rng, 3), rng.random() < 0.3
        for text in (bytes(rng.choices(b"abB ", k=length)) for length in range(8)):
            assert regex(pattern, nocase=nocase).search(text) == bool(re.search(pattern, text, re.IGNORECASE * nocase))


def test_no_pattern_takes_exponential_time_or_memory() -> None:
    assert not regex(b"(a*)*b").search(b"a" * 100_000)
    assert regex(b"a.{20}c").search(bytes(Random(1).choices(b"ab", k=5000)) + b"a" * 21 + b"c")  # outgrows the cache
    for pattern in (b"((a{255}){255}){255}", b"(" * 1000, b"a" + b"{1}" * 600):
        with pytest.raises(ReplyError, match="invalid regular expression"):
            regex(pattern)


#: N is a small number, I an index, V a value; a word with slashes is one of its parts, with commas for blanks.
REQUESTS = """
    ARGET/ARDEL/ARSEEK a I
    ARMGET/ARDEL/ARSCAN/ARDELRANGE a I I
    ARGETRANGE a N/500 N/600
    ARLEN/ARCOUNT/ARNEXT/ARINFO a
    ARSCAN a I I LIMIT N
    ARLASTITEMS a N /REV
    ARGREP a I/- I/+ EXACT/MATCH/RE V/^1[0-4]+$/( /WITHVALUES
    AROP a I I SUM/MIN/MAX/USED
    ARSET/ARMSET a I V /I,V
    ARINSERT a V /V
    ARRING r 5/5/5/N V /V
    ARLASTITEMS r N
    INCREX n /BYINT,I /LBOUND,N /UBOUND,I /SATURATE /EX,N/PX,I /ENX
    INCREX f BYFLOAT N/0.1/-2.7 /LBOUND,-0.3 /UBOUND,N /SATURATE /EX,N /ENX
    SET k 1/2 IFEQ/IFNE 1/2 //EX,N/NX/KEEPTTL
    DELEX k IFEQ/IFNE 1/2
    MSETEX 2 k 1/2 k/n/h V EX/PX N
    HIMPORT PREPARE u/v f /g
    HIMPORT SET h u/v V /V
    DEL/DEL/PTTL/DUMP n/f/k/h
    XCFGSET x IDMP-MAXSIZE 2
    XADD x IDMP,p,V/IDMPAUTO,p/IDMPAUTO,q /MAXLEN,~,N */*/5 f V /g,V
    XNACK s g FAIL/FAIL/FATAL IDS 1 N //FORCE
    XACK s g N
    XREADGROUP GROUP g c COUNT 2 /CLAIM,0 STREAMS s >/0
    XINFO STREAM s/x /FULL
"""


def _request(rng: Random) -> list[bytes]:
    pools: dict[str, list[object]] = {
        "N": [*range(-1, 9)],
        "I": [*range(-1, 9), *range(CHUNK - 3, CHUNK + 3), *rng.sample(range(3 * CHUNK), 9), 2**63 - 1],
        "V": [*range(-5, 15), 10**17 - 1, "x", ""],
    }
    line = rng.choice(REQUESTS.strip().splitlines())
    words = [word for part in line.split() for word in rng.choice(part.split("/")).split(",") if word]
    return [str(rng.choice(pools[word]) if word in pools else word).encode() for word in words]


@pytest.mark.parametrize("resp3", [False, True])
def test_the_fast_path_equals_the_plain_commands_of_redis_8_8(seed: int, resp3: bool) -> None:
    rng, plain, fast_path = Random(seed), Player(resp3=resp3), Player(resp3=resp3, fast_path=True)
    for _ in range(10):
        for side in (plain, fast_path):
            side.client.wait(70_000)
            side.client("DEL", "a", "s")
            side.client("XADD", "x", "*", "f", "v")
            side.client("ARSET", "a", 2, *range(CHUNK + 9))
            side.client.pipeline(*(("XADD", "s", n, "f", n) for n in range(1, 8)), ("XGROUP", "CREATE", "s", "g", 0))
        for _ in range(300):
            words = _request(rng)
            assert (fast_path.ask(words), fast_path.stream) == (plain.ask(words), plain.stream), words
        for name in (b"a", b"s", b"x"):
            assert fast_path.client.raw("DUMP", name) == plain.client.raw("DUMP", name)
            if (held := fast_path.client.db.get(name)) is not None:
                held.check()
