"""Each bit command answers for the bitmap type as for a string, also at the edges of its blocks of 65,536 bits."""

from itertools import product
from random import Random

from tests.support.engine_client import EngineClient
from tests.support.lines import assert_copies_equal

BLOCK = 8192  # bytes
BLOCKS = 4
#: Missing and full blocks, runs that touch an edge, and the sizes at which an array becomes a bitset.
SHAPES = (
    *[bytes(BLOCK), b"\xff" * BLOCK] * 3,
    *(
        pad(part, BLOCK, fill)
        for pad in (bytes.ljust, bytes.rjust)
        for part, fill in [
            (b"\xff", b"\0"),
            (b"\x81", b"\0"),
            (b"\x7e", b"\xff"),
            (b"\x55" * 1024, b"\0"),
            (b"\x55" * 1025, b"\0"),
        ]
    ),
)
OPERATIONS = ("AND", "OR", "XOR", "ONE", "DIFF", "DIFF1", "ANDOR")


def edges(size):
    return [max(0, block * size + step) for block in range(BLOCKS + 1) for step in (-8, -1, 0, 1)]


def reads(key, rng):
    yield from (["BITCOUNT", key], ["BITPOS", key, 0], ["BITPOS", key, 1])
    for unit, size in ("BYTE", BLOCK), ("BIT", 8 * BLOCK):
        for first in edges(size):
            last = rng.choice([-1, -size, -size - 1, first + 9, rng.choice(edges(size))])
            yield ["BITCOUNT", key, first, last, unit]
            yield from (["BITPOS", key, bit, first, last, unit] for bit in (0, 1))
            yield from (["BITRANGEINTARRAY", key, first, last, unit, "LIMIT", 10, *zeros] for zeros in ([], ["ZEROS"]))
    yield from (["BITPOS", key, bit, first] for bit, first in product((0, 1), edges(BLOCK)))
    for offset in edges(8 * BLOCK):
        yield from (["GETBIT", key, offset], ["BITFIELD_RO", key, "GET", "i64", offset, "GET", "u9", offset])


def requests(rng):
    for operation in OPERATIONS * 2:
        for key in "ab":
            yield ["SET", key, b"".join(rng.choices(SHAPES, k=BLOCKS))[: rng.choice(edges(BLOCK)[-12:])]]
            yield ["BITOP", "OR", key, key]  # This converts it.
        yield from reads("a", rng)
        for offset in rng.sample(edges(8 * BLOCK), 3):
            yield ["SETBIT", "a", offset, rng.randrange(2)]
            yield ["BITFIELD", "b", rng.choice(["SET", "INCRBY"]), "i64", offset, rng.choice([-1, 0, 1])]
        yield ["BITOP", "NOT", "c", rng.choice("abc")]
        yield ["BITOP", operation, "c", *rng.sample("abc", rng.choice([2, 3]))]
        yield from reads("c", rng)


def test_bit_commands_answer_as_for_strings_at_the_edges_of_blocks(seed):
    plain, roaring = EngineClient(), EngineClient()
    roaring("CONFIG", "SET", "bitmap-default-roaring", "yes")
    sent = roaring.propagated()
    for words in requests(Random(seed)):
        assert roaring.raw(*words) == plain.raw(*words), words
    assert roaring("TYPE", "c") == "bitmap"
    assert_copies_equal(roaring, sent)
