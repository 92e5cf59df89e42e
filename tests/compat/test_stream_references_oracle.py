"""XDELEX, XACKDEL and trims that mind the references of groups answer as redis-server 8.2 does.

One difference is intended: an approximate trim with DELREF or ACKED takes whole nodes here, and nothing there.
"""

from collections.abc import Iterator
from random import Random

import pytest

from tests.compat.machine.consumers import as_before_8_6
from tests.support.differential import agree, requests_of, server_time
from tests.support.engine_client import EngineClient
from tests.support.oracle import RedisOfWheel

pytestmark = pytest.mark.extended

EDGES = r"""
XDELEX nokey IDS 2 1-0 2-0
XDELEX nokey IDS 1 bad
XACKDEL nokey g IDS 1 1-0
XADD k 1-0 a b
XADD k 2-0 a b
XADD k 3-0 a b
XGROUP CREATE k g 0
XREADGROUP GROUP g c COUNT 2 STREAMS k >
XDELEX k IDS 2 1-0
XDELEX k IDS 0 1-0
XDELEX k IDS x 1-0
XDELEX k IDS -1 1-0
XDELEX k FOO IDS 1 1-0
XDELEX k KEEPREF DELREF IDS 1 1-0
XDELEX k KEEPREF KEEPREF IDS 1 1-0
XDELEX k IDS 1 bad
XDELEX k IDS 1 7-0 ACKED x
XDELEX k IDS 1
XDELEX k 1 2 3
XDELEX k IDS 1 1-0 IDS 1 9-0
XDELEX k IDS 1 2-0 ACKED
XDELEX k acked ids 3 2 3 9
XACKDEL k nog IDS 1 1-0
XACKDEL k nog FOO IDS 1 1-0
XACKDEL k g IDS 2 1-0
XACKDEL k g ACKED IDS 0
XACKDEL k g ACKED IDS 2 1-0 2-0
XTRIM k ACKED
XTRIM k ACKED ACKED
XTRIM k MAXLEN 1 ACKED ACKED
XTRIM k ACKED MAXLEN 1
XADD k KEEPREF DELREF MAXLEN 3 9-0 a 1
XADD k ACKED 9-0 a
XADD k ACKED 9-0 a b
XADD k MAXLEN 1 LIMIT 2 ACKED 10-0 a b
XADD k MAXLEN 1 DELREF 10-0 a b
XINFO STREAM k
XINFO GROUPS k
SET s x
XDELEX s IDS 1 1-0
XDELEX s IDS 1 bad
XACKDEL s g IDS 1 1-0
COMMAND INFO xdelex xackdel
"""


@pytest.fixture(scope="module")
def server() -> Iterator[RedisOfWheel]:
    """A redis-server that has the commands."""
    with RedisOfWheel(save="", appendonly="no") as server:
        yield server


def test_odd_words_and_errors(server: RedisOfWheel) -> None:
    agree(server, EDGES)


def _random_requests(random: Random) -> list[list[str]]:
    clock = 0
    requests = [["XGROUP", "CREATE", "x", group, "0", "MKSTREAM"] for group in "gh"]
    for _ in range(80):
        clock += random.choice([1, 1, 2])
        ids = [f"{random.randint(0, clock + 2)}-0" for _ in range(random.randint(1, 4))]
        references = random.choice([[], ["KEEPREF"], ["DELREF"], ["ACKED"]])
        trim = random.choice([["MAXLEN", str(random.randint(0, 12))], ["MINID", ids[0]]])
        group, consumer = random.choice("gh"), random.choice("ab")
        choices = [
            ["XADD", "x", f"{clock}-0", "f", "v"],
            ["XADD", "x", f"{clock}-0", "f", "v"],
            ["XADD", "x", *references, *trim, f"{clock}-0", "f", "v"],
            ["XTRIM", "x", *trim, *references],
            ["XREADGROUP", "GROUP", group, consumer, "COUNT", "3", "STREAMS", "x", ">"],
            ["XREADGROUP", "GROUP", group, consumer, "COUNT", "3", "STREAMS", "x", ">"],
            ["XACK", "x", group, *ids],
            ["XDELEX", "x", *references, "IDS", str(len(ids)), *ids],
            ["XACKDEL", "x", group, *references, "IDS", str(len(ids)), *ids],
            ["XPENDING", "x", group],
            ["XPENDING", "x", group, "-", "+", "20"],
            ["XRANGE", "x", "-", "+"],
            ["XINFO", "STREAM", "x"],
        ]
        requests.append(random.choice(choices))
    return requests


def test_random_sequences_are_answered_alike(server: RedisOfWheel, seed: int) -> None:
    with server.client() as theirs:
        for part in range(40):
            ours = EngineClient()
            theirs.must("FLUSHALL")
            ours.now = server_time(theirs.must("TIME"))
            for words in requests_of(_random_requests(Random(seed + part))):
                if words[0] == b"XPENDING" and len(words) > 3:
                    words = words[:3]  # idle times go on
                assert as_before_8_6(ours.raw(*words)) == theirs.raw(*words), (seed + part, words)
            for _, value in ours.db.items():
                value.check()


def test_an_approximate_trim_takes_whole_nodes_and_their_references() -> None:
    kv = EngineClient()
    kv.engine.config.stream_node_max_entries = 3
    for number in range(1, 11):
        kv("XADD", "x", f"{number}-0", "f", "v")
    kv("XGROUP", "CREATE", "x", "g", 0)
    kv("XREADGROUP", "GROUP", "g", "c", "COUNT", 5, "STREAMS", "x", ">")
    kv("XACK", "x", "g", "1-0")
    sent = kv.propagated()
    assert kv("XTRIM", "x", "MAXLEN", "~", 4, "ACKED") == 1
    assert kv("XTRIM", "x", "MAXLEN", "~", 4, "DELREF") == 5
    assert kv("XPENDING", "x", "g") == [0, None, None, None]
    assert sent[-1] == [b"XTRIM", b"x", b"MAXLEN", b"=", b"4", b"DELREF"]
