"""The compiled order of large sorted sets and the plain one are the same sequence."""

from typing import Any

from hypothesis import given
from hypothesis import strategies as st

from shardkv.values.order import Order
from shardkv.values.order_pure import PlainOrder

ENTRY = st.tuples(st.sampled_from([float("-inf"), -1.5, -0.0, 0.0, 1.0, 2.0**60, float("inf")]), st.binary(max_size=3))
#: Many at once, so that blocks split and merge.
SERIES = st.tuples(st.integers(0, 500), st.integers(1, 300), st.booleans())


@given(begin=st.lists(ENTRY, max_size=200), steps=st.lists(st.one_of(ENTRY, SERIES, st.integers(0, 2000)), max_size=40))
def test_both_orders_are_one_sequence(begin: list[tuple[float, bytes]], steps: list[Any]) -> None:
    known = {member: score for score, member in begin}
    compiled, plain = (kind((score, member) for member, score in known.items()) for kind in (Order, PlainOrder))

    def put(score: float, member: bytes) -> None:
        for order in (compiled, plain):
            if member in known:
                order.remove((known[member], member))
            order.add((score, member))
        known[member] = score

    for step in steps:
        if isinstance(step, int):  # take some out in the middle
            if known:
                start = step % len(known)
                end = min(start + 60, len(known))
                gone = compiled.entries(start, end)
                assert gone == plain.entries(start, end)
                compiled.splice(start, end)
                plain.splice(start, end)
                for _, member in gone:
                    del known[member]
        elif len(step) == 2:
            put(*step)
        else:
            first, count, falling = step
            for number in range(first, first + count):
                put(float(-number if falling else number), b"%d" % number)
        compiled._check()
        assert len(compiled) == len(plain) == len(known)
    entries = list(plain)
    assert list(compiled) == entries
    for place, entry in list(enumerate(entries))[::7]:
        assert compiled.entries(place, place + 1) == [entry]
        assert compiled.bisect_left(entry) == place
        assert compiled.bisect_left((entry[0], entry[1] + b"\0")) == place + 1
    for _ in compiled.take_apart():
        pass
    assert len(compiled) == 0
