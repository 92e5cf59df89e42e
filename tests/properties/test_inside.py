"""Inside scripts and transactions, the fast path's handlers behave like the Python commands."""

from hashlib import sha1
from itertools import product

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.properties.fast_path_steps import REQUEST, STEP, named
from tests.support.engine_client import EngineClient, FastPathClient

from . import fast_path_comparison as common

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


def in_transactions(steps: Steps) -> Steps:
    return [step if isinstance(step, int) else [[b"MULTI"], *step, [b"EXEC"]] for step in steps]


@given(
    steps=st.lists(st.tuples(SCRIPTS, STEP), min_size=4, max_size=20),
    limits=common.LIMITS,
    resp3=st.booleans(),
    watched=st.booleans(),
    heard=st.booleans(),
    accounted=st.booleans(),
    queued=st.booleans(),
)
def test_scripts_are_one_on_both(
    steps: list[tuple[bytes, list[list[bytes]] | int]],
    limits: list[bytes],
    resp3: bool,
    watched: bool,
    heard: bool,
    accounted: bool,
    queued: bool,
) -> None:
    wrapped: Steps = [
        step if isinstance(step, int) else [[b"EVAL", script, b"0", *words] for words in step] for script, step in steps
    ]
    if queued:
        wrapped = in_transactions(wrapped)
    common.compare(
        FastPathClient(resp3=resp3), wrapped, limits, resp3, watched=watched, heard=heard, accounted=accounted
    )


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
    wrapped = in_transactions(steps)
    common.compare(
        FastPathClient(resp3=resp3), wrapped, limits, resp3, watched=watched, heard=heard, accounted=accounted
    )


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
def test_multi_queues_alike_with_and_without_the_fast_path(
    steps: Steps, limits: list[bytes], resp3: bool, watched: bool, heard: bool, accounted: bool
) -> None:
    common.compare(FastPathClient(resp3=resp3), steps, limits, resp3, watched=watched, heard=heard, accounted=accounted)


RESULTS = """
nil; true; false; 3.9; -3.9; 2^63; -2^63; 0/0; 1/0; ''; KEYS; ARGV; {KEYS, ARGV}; {}; {1, nil, 3}; {[2] = 2, [1] = 1};
{true, false, 1.5}; {{{{{{1}}}}}}; {ok = 'OK'}; {1, {ok = 'OK'}, 2}; {1, ok = 'OK'}; {ok = 'OK', err = 'E x'};
{ok = 'no'}; {1, {err = 'E x'}}; {double = 1}; {1, map = {a = 1}}; {1, name = 2}; redis; type; {type};
{string.rep('x', 70000)}; redis.setresp(3) or {true, false}; error('x'); error({err = 'E x', source = {}});
setmetatable({}, {__index = {1}}); ARGV[9] or #setmetatable(ARGV, {__index = function() return 'leaked' end});
redis.call('select', 1); redis.set_repl(0); redis.call('incr', 'n'); redis.call('nothing'); redis.pcall('lpop', 'n')
"""


@pytest.mark.parametrize("queued", [False, True])
@pytest.mark.parametrize(("resp3", "flag"), [(False, ""), (True, "'no-writes'")])
def test_cached_scripts_and_functions_reply_alike(resp3: bool, flag: str, queued: bool) -> None:
    requests: list[list[str]] = []
    for result in RESULTS.split(";"):
        script = f"return {result}"
        function = f"function_name = 'f', flags = {{{flag}}}, callback = function(KEYS, ARGV) {script} end"
        requests.append(["FUNCTION", "LOAD", "REPLACE", f"#!lua name=l\nredis.register_function{{{function}}}"])
        names = {"EVAL": script, "EVALSHA": sha1(script.encode()).hexdigest(), "FCALL": "F"}
        for (command, name), suffix, rest in product(names.items(), ("", "_RO"), ("0", "1 a b c", "2 a", "-1")):
            requests.append([command + suffix, name, *rest.split()])
    encoded = [[word.encode() for word in words] for words in requests]
    steps: Steps = [encoded[at : at + 25] for at in range(0, len(encoded), 25)]
    common.compare(
        FastPathClient(resp3=resp3), in_transactions(steps) if queued else steps, [b"PING"], resp3, heard=True
    )


@pytest.mark.parametrize("kind", [EngineClient, FastPathClient])
def test_a_metatable_on_empty_arguments_ends_with_its_script(kind: type[EngineClient]) -> None:
    client = kind()
    for _ in range(2):
        client.pipeline(["EVAL", "setmetatable(KEYS, {}) setmetatable(ARGV, {})", 0])
        assert client.pipeline(["EVAL", "return getmetatable(KEYS) or getmetatable(ARGV)", 0]) == b"$-1\r\n"


@pytest.mark.parametrize("kind", [EngineClient, FastPathClient])
@pytest.mark.parametrize("selected", range(3))
def test_a_client_keeps_its_database_number_when_its_script_swaps(kind: type[EngineClient], selected: int) -> None:
    kv = kind()
    for _ in range(2):  # the fast path starts only cached scripts
        kv.pipeline(["EVAL", "redis.call('swapdb', 0, 1) redis.call('select', ARGV[1])", 0, selected])
        assert kv.session.db.index == 0


def test_the_compiled_code_finds_the_functions_of_lupas_interpreter():
    """Without them scripts still work, but every ``redis.call`` goes through Python."""
    kv = FastPathClient()
    kv("EVAL", "return 1", 0)
    found = kv.engine.scripts._for_eval.compiled_calls
    assert found is not None, "this version of lupa does not export what fast_path/lua_calls.h looks up"
