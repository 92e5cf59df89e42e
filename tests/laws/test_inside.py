"""Inside scripts and transactions, the lane's paths behave like the plain commands."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from . import lane_comparison as common
from .test_lane import REQUEST, STEP, LaneClient, named

#: The second gives a script's words in the forms that Lua has for them.
SCRIPTS = st.sampled_from(
    [
        b"return redis.pcall(unpack(ARGV))",
        b"local w = {} for i, word in ipairs(ARGV) do w[i] = tonumber(word) or word end return redis.pcall(unpack(w))",
        b"return redis.call(unpack(ARGV))",
        b"return {redis.pcall(unpack(ARGV)), redis.pcall('get', 'a'), redis.pcall('incr', 'n'), redis.pcall('ping')}",
        b"#!lua flags=no-writes\nreturn redis.pcall(unpack(ARGV))",
        b"redis.setresp(3) return redis.pcall(unpack(ARGV))",
        b"redis.call('select', 1) redis.pcall(unpack(ARGV)) redis.call('select', 0) return redis.pcall(unpack(ARGV))",
    ]
)
Steps = list[list[list[bytes]] | int]


@given(
    steps=st.lists(st.tuples(SCRIPTS, STEP), min_size=4, max_size=20),
    limits=common.LIMITS,
    resp3=st.booleans(),
    watched=st.booleans(),
    heard=st.booleans(),
    accounted=st.booleans(),
)
def test_scripts_are_one_on_both(
    steps: list[tuple[bytes, list[list[bytes]] | int]],
    limits: list[bytes],
    resp3: bool,
    watched: bool,
    heard: bool,
    accounted: bool,
) -> None:
    wrapped: Steps = [
        step if isinstance(step, int) else [[b"EVAL", script, b"0", *words] for words in step] for script, step in steps
    ]
    common.compare(LaneClient(resp3=resp3), wrapped, limits, resp3, watched=watched, heard=heard, accounted=accounted)


@given(
    steps=st.lists(STEP, min_size=4, max_size=20),
    limits=common.LIMITS,
    resp3=st.booleans(),
    watched=st.booleans(),
    heard=st.booleans(),
    accounted=st.booleans(),
)
def test_transactions_are_one_on_both(
    steps: Steps, limits: list[bytes], resp3: bool, watched: bool, heard: bool, accounted: bool
) -> None:
    wrapped: Steps = [step if isinstance(step, int) else [[b"MULTI"], *step, [b"EXEC"]] for step in steps]
    common.compare(LaneClient(resp3=resp3), wrapped, limits, resp3, watched=watched, heard=heard, accounted=accounted)


#: Transaction control commands at any position, and commands that cannot be queued.
GUARDS = st.one_of(
    common.request(named(b"MULTI", b"multi", b"MULTI", b"EXEC", b"EXEC", b"DISCARD", b"UNWATCH")),
    common.request(b"WATCH", common.NAME),
    common.request(b"HELLO", named(b"2", b"3")),
    common.request(named(b"NOTHING", b"GET", b"EXEC", b"CLIENT", b"SUBSCRIBE"), common.NAME),
)


@given(
    steps=st.lists(
        st.lists(st.one_of(REQUEST, common.REQUEST, GUARDS, GUARDS), max_size=40) | st.sampled_from([1, 2000]),
        min_size=4,
        max_size=12,
    ),
    limits=common.LIMITS,
    resp3=st.booleans(),
    watched=st.booleans(),
    heard=st.booleans(),
    accounted=st.booleans(),
)
def test_what_is_queued_is_one_on_both(
    steps: Steps, limits: list[bytes], resp3: bool, watched: bool, heard: bool, accounted: bool
) -> None:
    common.compare(LaneClient(resp3=resp3), steps, limits, resp3, watched=watched, heard=heard, accounted=accounted)
