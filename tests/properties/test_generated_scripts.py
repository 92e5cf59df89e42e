"""Generated scripts mean in the sandbox what they mean in lupa's untouched Lua, and none ends the process.

``make sanitize`` runs them on a Lua that is compiled with ASan.
"""

import re
from random import Random

import pytest
from lupa.lua51 import LuaRuntime

from tests.support.engine_client import EngineClient, FastPathClient, decode

from .generated_scripts import FUNCTION_NAMES, NOT_COMPARED, PRELUDE, filling_script, library_call, program


@pytest.fixture(params=[1, pytest.param(15, marks=pytest.mark.long)], ids=["short", "long"])
def scale(request):
    return request.param


@pytest.fixture
def rng(scale, seed):
    """The short run is always the same."""
    return Random(seed if scale > 1 else 0)


@pytest.fixture(params=[EngineClient, FastPathClient], ids=["python", "compiled"])
def kv(request):
    return request.param()


def in_sandbox(kv, script):
    return decode(kv.raw("EVAL", PRELUDE + script, 0))


def in_plain_lua(script):
    return LuaRuntime(encoding=None).execute("ARGV = {'plain'} " + PRELUDE + script, name="@user_script")


def without_addresses(text):
    return re.sub(rb": 0x[0-9a-f]+", b"", text)


def test_programs_give_the_results_of_plain_lua(kv, rng, scale):
    for _ in range(200 * scale):
        script = program(rng)
        assert in_sandbox(kv, script) == in_plain_lua(script), script


def test_library_functions_give_the_results_and_errors_of_plain_lua(kv, rng, scale):
    kv("CONFIG", "SET", "lua-memory-limit", "16mb")
    wrong = {}
    for name in kv("EVAL", FUNCTION_NAMES, 0):
        compared = name not in NOT_COMPARED and in_plain_lua(f"return {name.split('.')[0]} ~= nil")
        for _ in range(10 * scale):
            script, survives = library_call(rng, name)
            ours = in_sandbox(kv, script)
            if not isinstance(ours, bytes) or b"internal error" in ours:
                wrong[name] = script, ours
            elif compared and survives and without_addresses(ours) != without_addresses(plain := in_plain_lua(script)):
                wrong[name] = script, ours[:200], plain[:200]
            if name == "string.rep":  # Lua 5.1 does not collect its garbage when an allocation fails.
                kv("SCRIPT", "FLUSH")
        kv("SCRIPT", "FLUSH")
    assert not wrong, "\n".join(map(repr, wrong.values()))


def test_a_script_that_fills_its_memory_gets_its_result_or_an_error(kv, rng, scale):
    kv("RPUSH", "list", *range(3000))
    outcomes = set()
    for _ in range(40 * scale):
        limit, script = rng.randrange(2**20, 6 * 2**20), filling_script(rng)
        kv("CONFIG", "SET", "lua-memory-limit", limit)
        reply = in_sandbox(kv, script)
        assert reply == 1 or "not enough memory" in reply.text, script
        outcomes.add(reply == 1)
        kv("SCRIPT", "FLUSH")
        assert kv("EVAL", "return redis.call('llen', 'list')", 0) == 3000
    assert outcomes == {True, False}
