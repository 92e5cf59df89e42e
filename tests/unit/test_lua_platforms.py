"""The functions that replace Lua's own on other platforms agree with the native ones of Linux on x86-64."""

import platform
from itertools import product
from typing import Any

import pytest
from lupa.lua51 import LuaRuntime

from shardkv.scripting.lua_sources import compiled

pytestmark = pytest.mark.skipif(platform.machine() != "x86_64", reason="the native functions are the reference")

NUMBERS = [
    "0", "-1", "0.5", "-0.5", "255", "2^31", "-2^31", "2^31+65", "2^32", "1.7e12", "-1.7e12-0.5", "2^53", "2^63-1024",
    "2^63", "-2^63", "2^63+2048", "2^64", "-2^64", "1e300", "1/0", "-1/0", "0/0", "-(0/0)", "'1700000000000'", "'nan'",
    "'x'", "nil", "{}",
]  # fmt: skip


@pytest.fixture(scope="module")
def differences() -> Any:
    """Returns those of some calls, such as ``format("%d", 1)``, whose outcomes differ."""
    lua = LuaRuntime(encoding=None)
    replaced = lua.eval("{}")
    compiled(lua, "platforms.lua")(replaced, replaced, lua.eval("function(e) error(e, 0) end"), True)
    assert sorted(replaced) == [b"byte", b"format", b"sub", b"tonumber", b"tostring"]
    native = lua.eval("setmetatable({tonumber = tonumber, tostring = tostring}, {__index = string})")
    outcome = lua.eval("function(f, name, words) return pcall(f[name], loadstring('return ' .. words)()) end")

    def differing(name: bytes, calls: list[str]) -> list[tuple[str, object, object]]:
        both = [(call, *(outcome(f, name, call.encode()) for f in (native, replaced))) for call in calls]
        return [row for row in both if repr(row[1]) != repr(row[2])]

    return differing


def test_string_format_converts_every_number_alike(differences: Any) -> None:
    modifiers = ["", "+", " ", "#", "024", "-24", "#024", ".0", "+026.22", "#.25", "123", "------", ".123"]
    templates = [f"'<%%%{modifier}{letter}|%d>'" for modifier, letter in product(modifiers, "diuoxXcfEgsqy")]
    assert differences(b"format", [f"{text}, {number}, 2^40" for text, number in product(templates, NUMBERS)]) == []
    assert differences(b"format", ["", "nil, -1", "'%d %d', -1", "'%', -1", "-1, -1"]) == []


def test_tostring_and_tonumber_convert_alike(differences: Any) -> None:
    texts = ["ffffffffff", " 0xFFFFFFFFFF ", "-1", "-0", "+11", "1" * 64, "1" * 65, "z" * 12, "z" * 13, "", "0x", "1 1"]
    calls = [f"'{text}', {radix}" for text, radix in product(texts, (2, 10, 16, "'16'", 16.5, 36, 99))]
    assert differences(b"tonumber", [*calls, *NUMBERS, "", "11, 2"]) == []
    assert differences(b"tostring", [*NUMBERS[:-1], ""]) == []


@pytest.mark.parametrize("name", [b"sub", b"byte"])
def test_positions_in_a_string_convert_alike(differences: Any, name: bytes) -> None:
    calls = [f"'abc', {first}, {last}" for first, last in product(NUMBERS, repeat=2)]
    assert differences(name, [*calls, "", "'abc'", "123, 2", "{}, 1"]) == []
