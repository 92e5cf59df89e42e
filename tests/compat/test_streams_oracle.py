"""Streams answer as redis-server 7.0 does, byte for byte, and where 7.4 differs as valkey-server does.

Named differences between 7.0 and 7.4, for which valkey-server is asked:

- a consumer is there as soon as XREADGROUP, XCLAIM or XAUTOCLAIM names it, not only when it is given something;
- XSETID refuses an id below the largest deleted one with a text of its own;
- ``ms-*`` with used-up sequences is refused as too small, not as too large an element;
- ``+`` in XREAD, and the text about unbalanced lists of streams;
- BLOCK is checked against the time of day.

The lag of a group behind deleted entries was put right in 7.4 only, so it is no part of the comparison (the spec tests
have it).
"""

import re
from random import Random

import pytest

from tests.compat.machine.consumers import as_before_8_6
from tests.support.differential import agree, differences, requests_of, server_time
from tests.support.engine_client import EngineClient
from tests.support.oracle import Redis, Valkey
from tests.support.processes import Server

EDGES = r"""
XADD k * f
XADD k * f v g
XADD k MAXLEN 1 1-1
XADD k MAXLEN x 1-1 f v
XADD k MAXLEN -1 1-1 f v
XADD k MAXLEN ~ 1-1 f v
XADD k MAXLEN 1 MAXLEN 1 1-1 f v
XADD k MINID x 1-1 f v
XADD k LIMIT 1 1-1 f v
XADD k LIMIT 0 1-1 f v
XADD k MAXLEN = 1 LIMIT 1 1-1 f v
XADD k MAXLEN ~ 1 LIMIT -1 1-1 f v
XADD k MAXLEN ~ 1 LIMIT x 1-1 f v
XADD k 1-1 f v
XADD k 0-0 f v
XADD k 0-* f v
XADD new 0-* f v
XADD new2 0 f v
EXISTS new2
XADD k NOMKSTREAM 2-1 f v
XADD nokey NOMKSTREAM 2-1 f v
XADD k 2-* f v
XADD k 2-*x f v
XADD k - f v
XADD k 2-2-2 f v
XADD k 3-18446744073709551615 f v
XADD k 18446744073709551616 f v
XADD k ' 6' f v
XADD k +7-1 f v
XADD k 08-01 f v
XADD k -5-1 f v
XADD k '9-1\x00junk' f v
XADD k 10--3 f v
XADD k 10--03 f v
XRANGE k - +
XADD k 18446744073709551615-18446744073709551614 f v
XADD k * f v
XADD k * f v
SET s v
XADD s 1-1 f v
XREAD STREAMS s 0
XREADGROUP GROUP g c STREAMS s >
XGROUP CREATE s g 0
XACK s g 1
XPENDING s g
XINFO STREAM s
XTRIM k FOO 1
XTRIM k MAXLEN 1 FOO
XTRIM k LIMIT 0
XTRIM k LIMIT 10 MAXLEN 2
XTRIM k LIMIT 10 MAXLEN ~ 2
XTRIM k MAXLEN =
XTRIM k MINID 3
XRANGE k ( +
XRANGE k (- +
XRANGE k (18446744073709551615-18446744073709551615 +
XRANGE k - (0-0
XRANGE k - (0
XRANGE k - + COUNT x
XRANGE k - + COUNT -1
XRANGE k - + COUNT 1 COUNT 2
XRANGE k - + FOO 1
XRANGE nokey - + COUNT 0
XREVRANGE k + - COUNT 2
XREVRANGE k x y
XDEL k 5 x
XDEL nokey x
XDEL k 7-1 7-1 8-1
XREAD STREAMS k 0 COUNT 2
XREAD COUNT x STREAMS k 0
XREAD BLOCK x STREAMS k 0
XREAD BLOCK -1 STREAMS k 0
XREAD COUNT 1 k 0
XREAD GROUP g c STREAMS k 0
XREAD NOACK STREAMS k 0
XREAD STREAMS k >
XREAD STREAMS k $
XREAD STREAMS k k 0 0
XREAD STREAMS k s 0 0
XREAD STREAMS k 18446744073709551615-18446744073709551615
MULTI
XREAD BLOCK 0 STREAMS nokey 0
EXEC
XREADGROUP GROUP g c STREAMS k >
XREADGROUP COUNT 1 NOACK STREAMS k a 0 0
XGROUP CREATE nokey g 0
XGROUP CREATE k g -
XGROUP CREATE k g 0 ENTRIESREAD -2
XGROUP CREATE k g 0 MKSTREAM ENTRIESREAD 1 ENTRIESREAD 2
XGROUP CREATE k g 0
XGROUP CREATE k g 0
XGROUP CREATE mk g $ MKSTREAM
XINFO STREAM mk FULL
XREADGROUP GROUP g c STREAMS k $
XREADGROUP GROUP g c STREAMS k >
XREADGROUP GROUP g c STREAMS k 0
XGROUP SETID k g x
XGROUP SETID k nog 0
XGROUP SETID k g 0 MKSTREAM
XGROUP CREATECONSUMER k g d
XGROUP CREATECONSUMER k g d
XGROUP DELCONSUMER k g nod
XGROUP DESTROY k nog
XACK k nog x
XACK k g 5 x
XPENDING k g - +
XPENDING k g - + -1
XPENDING k g - + 10 noc a b
XPENDING k g IDLE 1 -
XPENDING k nog - + x
XPENDING k g
XCLAIM k g c x 5
XCLAIM k g c 0 x
XCLAIM k g c 0 5 IDLE
XCLAIM k g c 0 5 IDLE x
XCLAIM k g c 0 5 LASTID x
XCLAIM k g c 0 7-1 JUSTID
XCLAIM nokey g c x 5
XAUTOCLAIM k g c x 0
XAUTOCLAIM k g c 0 0 COUNT 0
XAUTOCLAIM k g c 0 0 COUNT x
XAUTOCLAIM k g c 0 - COUNT 2 JUSTID
XAUTOCLAIM nokey g c x 0
XSETID k x
XSETID nokey 1
XSETID k 18446744073709551615-18446744073709551615 ENTRIESADDED -1
XSETID k 18446744073709551615-18446744073709551615 ENTRIESADDED 1
XSETID k 5 MAXDELETEDID 6
XSETID k 18446744073709551615-18446744073709551615 ENTRIESADDED 100 MAXDELETEDID 6
XINFO STREAM k FULL COUNT
XINFO STREAM nokey FOO
XINFO STREAM k
XINFO CONSUMERS k nog
TYPE k
OBJECT ENCODING k
"""

LATER = r"""
XADD k 3-18446744073709551615 f v
XADD k 3-* f v
XREADGROUP GROUP g c STREAMS k
XREAD BLOCK 9223372036854775807 STREAMS k 0
XDEL k 3-18446744073709551615
XSETID k 3
XGROUP CREATE k g 0
XREADGROUP GROUP g c STREAMS k >
XAUTOCLAIM k g d 0 0
XCLAIM k g e 0 1
XINFO GROUPS k
XINFO STREAM k
"""


def test_odd_words_and_errors(oracle: Redis, valkey: Valkey) -> None:
    agree(oracle, EDGES)
    agree(valkey, EDGES)


def test_stream_features_after_7_0_match_valkey(valkey: Valkey) -> None:
    agree(valkey, LATER)


def _random_requests(random: Random) -> list[list[str]]:
    """A sequence with mostly increasing IDs and some edge cases."""
    clock = 0

    def id() -> str:
        whole = f"{random.randint(0, 40)}-{random.randint(0, 3)}"
        return random.choice([whole, whole, whole, str(random.randint(0, 40)), "0"])

    def bound() -> str:
        return random.choice(["-", "+", id(), "(" + id()])

    def trim() -> list[str]:
        strategy = random.choice([["MAXLEN", "{}", str(random.randint(0, 12))], ["MINID", "{}", id()]])
        operator = random.choice(["", "=", "~", "~"])
        limit = ["LIMIT", random.choice("0135")] if operator == "~" and random.random() < 0.5 else []
        return [word.format(operator) for word in strategy if word != "{}" or operator] + limit

    requests: list[list[str]] = []
    for _ in range(60):
        clock += random.choice([0, 1, 1, 2, 300])
        key, consumer = random.choice("xxy"), random.choice("ab")
        count = random.choice([[], ["COUNT", random.choice("123")]])
        words = [random.choice("fg"), random.choice(["1", "value", "-5", "x" * random.randint(1, 90)])]
        new = [random.choice([f"{clock}-{random.randint(0, 3)}", f"{clock}-*"]), *words * random.randint(1, 3)]
        claim = random.choice([[], ["JUSTID"], ["FORCE"], ["FORCE", "JUSTID", "LASTID", id()], ["RETRYCOUNT", "7"]])
        choices = [
            ["XADD", key, *new],
            ["XADD", key, *new],
            ["XADD", key, *new],
            ["XADD", key, *trim(), *new],
            ["XTRIM", key, *trim()],
            ["XDEL", key, id(), id()],
            ["XRANGE", key, bound(), bound(), *count],
            ["XREVRANGE", key, bound(), bound(), *count],
            ["XREAD", *count, "STREAMS", "x", "y", id(), id()],
            ["XREADGROUP", "GROUP", "g", consumer, *count, "STREAMS", key, random.choice([">", ">", id()])],
            ["XREADGROUP", "GROUP", "g", consumer, *count, "NOACK", "STREAMS", key, ">"],
            ["XACK", key, "g", id(), id()],
            ["XCLAIM", key, "g", consumer, random.choice(["0", "100000"]), id(), id(), *claim],
            ["XAUTOCLAIM", key, "g", consumer, "0", bound(), *count],
            ["XPENDING", key, "g"],
            ["XPENDING", key, "g", "IDLE", "100000", bound(), bound(), "5"],
            ["XGROUP", "CREATE", key, "g", random.choice([id(), "$"]), "MKSTREAM"],
            ["XGROUP", "SETID", key, "g", id()],
            ["XINFO", "STREAM", key],
            ["XINFO", "GROUPS", key],
            ["XSETID", key, "400", "ENTRIESADDED", "99"],
        ]
        requests.append(random.choice(choices))
    return requests


_LAG = re.compile(rb"(lag\r\n)(?::-?\d+|_|\$-1)\r\n")
_EARLY = re.compile(rb"(consumers\r\n|entries-read\r\n)(?::-?\d+|_|\$-1)\r\n")


def _compare(server: Server, seed: int, *, whole: bool) -> None:
    """One random sequence, with small nodes; ``whole``: include behaviour added after 7.0."""
    random = Random(seed)
    ours = EngineClient(resp3=random.random() < 0.5)
    limits = {"stream-node-max-entries": random.choice([0, 3, 5]), "stream-node-max-bytes": random.choice([0, 64, 150])}
    ours.engine.config.stream_node_max_entries = limits["stream-node-max-entries"]
    ours.engine.config.stream_node_max_bytes = limits["stream-node-max-bytes"]
    with server.client(resp3=ours.session.resp3) as theirs:
        theirs.must("FLUSHALL")
        for name, limit in limits.items():
            theirs.must("CONFIG", "SET", name, limit)
        try:
            ours.now = server_time(theirs.must("TIME"))
            for words in requests_of(_random_requests(random)):
                expected, got = (
                    _LAG.sub(rb"\1", data) for data in (theirs.raw(*words), as_before_8_6(ours.raw(*words)))
                )
                if not whole:
                    expected, got = (_EARLY.sub(rb"\1", data) for data in (expected, got))
                assert got == expected, (seed, words)
        finally:
            theirs.must("CONFIG", "SET", "stream-node-max-entries", 100, "stream-node-max-bytes", 4096)
    for _, value in ours.db.items():
        value.check()


@pytest.mark.parametrize("part", range(20))
def test_random_sequences_on_redis(oracle: Redis, part: int) -> None:
    # XSETID below a deleted id and consumers that show only in XINFO GROUPS are among the named differences.
    _compare(oracle, part, whole=False)


@pytest.mark.parametrize("part", range(20))
def test_random_sequences_on_valkey(valkey: Valkey, seed: int, part: int) -> None:
    _compare(valkey, seed + part, whole=True)


def test_nodes_end_where_those_of_redis_end(oracle: Redis) -> None:
    random = Random(7)
    script: list[list[str]] = []
    for number in range(1, 900):
        size = random.choice([1, 2, 10, 60, 70, 130, 300, 4100])
        field = f"f{number % 3 if number > 300 else 0}"
        words = [field, random.choice(["v" * size, str(random.getrandbits(size % 64))])]
        script.append(["XADD", "k", f"{number * number}-{number % 200}", *words * random.randint(1, 2)])
        if number % 50 == 0:
            script += [["XINFO", "STREAM", "k"], ["XTRIM", "k", "MAXLEN", "~", str(number // 2)], ["XLEN", "k"]]
            script += [["XDEL", "k", f"{(number - 3) ** 2}-{(number - 3) % 200}"]]
    assert differences(oracle, script) == []
