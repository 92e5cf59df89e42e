"""The part of the churn for data that a library stores, whose memory a node can only estimate.

Each case writes, deletes a part again, and reads. The process must grow about as ``used_memory`` does, and not at all
through reads. pyroaring stores bitmaps and search indexes, sortedcontainers stores suggestions, and msgpack and msgspec
encode streams and JSON.
"""

from collections.abc import Iterator
from itertools import count
from random import Random
from typing import Final, NamedTuple

from tests.support.processes import Node

from .figures import Figure
from .measure import info_field, resident
from .pipelines import Words, send

COUNTED: Final = 8 * 2**20
READS: Final = 30_000
#: The goals: the growth of the process as a multiple of the counted bytes, and its bytes for each read.
RESIDENT_MOST: Final = 1.5
LEAK_MOST: Final = 20


class Case(NamedTuple):
    """Requests, separated by semicolons. ``#`` is the number of the value, and ``?`` a random offset."""

    writes: str
    reads: str
    setup: str = "PING"


def _fields(number: int, first: int = 0) -> str:
    return " ".join(f"SET i64 {128 * place} {number}" for place in range(first, 12))


_BIT_READS: Final = (
    "BITPOS k# 0; BITPOS k# 1; BITPOS k# 1 -1; BITCOUNT k# 5 ? BIT; GETBIT k# ?; BITFIELD_RO k# GET u8 9999999; "
    "BITRANGEINTARRAY k# 0 -1 BIT LIMIT 2; DUMP k#"
)
CASES: Final = {
    "sparse bitmaps": Case(f"BITFIELD k# {'SET u1 ? 1 ' * 20}", f"{_BIT_READS}; DEBUG DIGEST-VALUE k#"),
    "bitmaps with cleared bits": Case(f"BITFIELD k# {_fields(-1)}; BITFIELD k# {_fields(0, 1)}", _BIT_READS),
    "results of BITOP": Case(
        "BITOP AND k# a b; BITOP DIFF d# a c; BITOP XOR x# a c",
        _BIT_READS,
        f"BITFIELD a {'SET u1 ? 1 ' * 9000}; BITFIELD b {'SET u1 ? 1 ' * 9000}; BITOP DIFF c a b",
    ),
    "search indexes": Case(
        "HSET k# text w# tag t# number ? place 1,2; HSET gone# text all tag all number ?; DEL gone#",
        "FT.SEARCH i w#|none; FT.SEARCH i @tag:{t#}; FT.SEARCH i @number==# DIALECT 2",
        "FT.CREATE i SCHEMA text TEXT tag TAG number NUMERIC place GEO",
    ),
    "suggestions": Case("FT.SUGADD k w#x 1; FT.SUGADD k g# 1; FT.SUGDEL k g#", "FT.SUGGET k w#x; FT.SUGGET k zz"),
    "streams": Case("XADD k# 1 a ?; XADD k# 2 a ?; XDEL k# 1", "XRANGE k# - +; XRANGE k# 9 +; XINFO STREAM k#"),
    "JSON": Case(f'JSON.SET k# $ {{"a":[{"#," * 99}1],"b":2}}; JSON.DEL k# $.b', "JSON.GET k#; JSON.GET k# $..none"),
}


def _requests(text: str, numbers: range, rng: Random) -> Iterator[Words]:
    for number in numbers:
        for line in text.replace("#", str(number)).encode().split(b";"):
            yield tuple(b"%d" % rng.randrange(500_000) if word == b"?" else word for word in line.split())


def measure(name: str) -> Iterator[Figure]:
    """The figures of a case. The first values and reads only warm up the node."""
    case, rng = CASES[name], Random(1)
    with Node(save="", bitmap_default_roaring="yes", enable_debug_command="yes") as node:
        send(node, _requests(case.setup, range(1), rng))
        send(node, _requests(f"{case.writes};{case.reads}", range(1000), rng))
        held, counted = resident(node), info_field(node, "used_memory")
        for first in count(1000, 500):
            send(node, _requests(case.writes, range(first, first + 500), rng))
            if (grown := info_field(node, "used_memory") - counted) >= COUNTED:
                break
        reads = list(_requests(case.reads, range(1000), rng))
        send(node, reads)
        yield Figure(f"{name}: resident beside counted", "bytes", resident(node) - held, grown, RESIDENT_MOST)
        held, reads = resident(node), reads * (READS // len(reads))
        send(node, reads)
        yield Figure(f"{name}: growth for each read", "bytes", (resident(node) - held) / len(reads), most=LEAK_MOST)
