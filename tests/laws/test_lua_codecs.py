"""The compiled cjson and cmsgpack give what the ones in Lua give, errors included."""

import json
import sys

import msgpack
import pytest
from hypothesis import given
from hypothesis import strategies as st

from shardkv.scripting.json_library import JsonLibrary
from shardkv.scripting.lua_functions import Crossing
from tests.support.engine_client import EngineClient, LaneClient

NUMBER = st.one_of(
    st.floats(),
    st.floats(width=32),
    st.integers(-(2**63), 2**64 - 1),
    st.builds(
        lambda power, near, sign: sign * (2**power + near),
        st.integers(0, 62),
        st.integers(-1, 1),
        st.sampled_from([1, -1]),
    ),
)
TEXT = st.one_of(st.text(max_size=8), st.sampled_from([31, 32, 255, 256]).map("/".__mul__))
VALUE = st.recursive(
    st.one_of(st.none(), st.booleans(), NUMBER, TEXT),
    lambda inner: st.lists(inner, max_size=18) | st.dictionaries(TEXT | st.integers(0, 12), inner, max_size=18),
    max_leaves=25,
)
EDITS = st.lists(
    st.tuples(st.integers(0, 200), st.integers(0, 2), st.binary(max_size=1) | st.sampled_from([b"0", b"\\", b","])),
    max_size=2,
)
#: Every result is compared in both formats, since each hides something that the other shows.
SCRIPT = """
local function both(value) return {{pcall(cjson.encode, value)}, {pcall(cmsgpack.pack, value)}} end
local read = ARGV[1] == 'json' and cjson.decode or cmsgpack.unpack
local values = {read(ARGV[2])}
for i, v in pairs(values) do values[i] = v == 0 and 0 or v end  -- through Python, a result of -0 loses its sign
local function has_table_key(t)  -- such keys are ordered by their addresses
  for k, v in pairs(t) do if type(k) == 'table' or type(v) == 'table' and has_table_key(v) then return true end end
end
if has_table_key(values) then return #cmsgpack.pack(values) end
return {both(values), both({values[1], #values}), type(values[1]) == 'table' and #values[1]}
"""


@pytest.fixture(scope="module")
def clients():
    return LaneClient(), EngineClient()


def edited(data, edits):
    for at, removed, added in edits:
        at %= len(data) + 1
        data = data[:at] + added + data[at + removed :]
    return data


def alike(clients, script, *arguments):
    compiled, plain = (client.raw("EVAL", script, 0, *arguments) for client in clients)
    assert compiled == plain


@given(
    values=st.lists(VALUE, min_size=5, max_size=5), ascii=st.booleans(), indent=st.sampled_from([None, 1]), edits=EDITS
)
def test_cjson_decodes_and_encodes_alike(clients, values, ascii, indent, edits):
    for value in values:
        alike(clients, SCRIPT, "json", edited(json.dumps([value], ensure_ascii=ascii, indent=indent).encode(), edits))


@given(values=st.lists(VALUE, min_size=5, max_size=5), twice=st.booleans(), edits=EDITS)
def test_cmsgpack_unpacks_and_packs_alike(clients, values, twice, edits):
    for value in values:
        alike(clients, SCRIPT, "msgpack", edited(msgpack.packb([value]) + b"\x01" * twice, edits))


@pytest.mark.parametrize(
    "script",
    [
        "return cjson.encode()",
        "return cjson.encode(1, 2)",
        "local x = cjson.decode({}) return x",
        "return cjson.decode(12)",
        "\nreturn cjson:decode('1')",
        "return cmsgpack.pack()",
        "return {cmsgpack.unpack(cmsgpack.pack(string.rep('a', 65535), string.rep('b', 65536)))}",
        "return {cmsgpack.unpack('')}",
        "return {cmsgpack.unpack(string.rep('\\1', 300))}",
        "return cjson.encode({1, nil, 3, [20] = 4})",
        "return cjson.encode({[1.5] = 1, [-1] = 2})",
        "return cjson.encode(setmetatable({[2] = 1}, {__index = function() return 7 end}))",
        "return {cjson.encode(redis.REPL_ALL), cmsgpack.pack(cjson, cjson.null, type, -0.0)}",
        "local t = {} t[1] = t return cmsgpack.pack(t)",
        "local t = {} t[1] = t return cjson.encode(t)",
        "return cjson.encode(cjson.decode(string.rep('[', 90) .. string.rep(']', 90)))",
        "return #cjson.encode(string.rep('\\0', 2 ^ 19))",
        "return cjson.encode(cjson.decode('[-0, 1e400, 01]'))",
        r"""return cjson.decode('["\\ud83d\\ude00\\u0000\\u00e9\\u20ac"]')""",
        r"""return cjson.decode('["\\ud83d"]')""",
        "cjson.encode_number_precision(3) local text = cjson.encode({12345, 0.12345}) cjson.encode_number_precision(14)"
        " return text",
        "cjson.decode_max_depth(1) local _, e = pcall(cjson.decode, '[[1]]') cjson.decode_max_depth(1000) return e",
    ],
)
def test_unusual_calls_fall_back_with_the_same_errors(clients, script):
    alike(clients, script)


def test_ordinary_values_need_no_python(clients):
    script = "return cjson.encode(cmsgpack.unpack(cmsgpack.pack(cjson.decode(ARGV[1]))))"
    calls, watched = [], {Crossing._perform.__code__, JsonLibrary.encode.__code__}
    sys.setprofile(lambda frame, *_: calls.append(frame) if frame.f_code in watched else None)
    try:
        reply = clients[0]("EVAL", script, 0, '{"a":[1,2.5,"é\\n",true]}')
    finally:
        sys.setprofile(None)
    assert (reply, calls) == ('{"a":[1,2.5,"é\\n",true]}', [])


def test_gmatch_does_not_take_the_analysis_of_another_pattern(clients):
    script = "local s = string.rep('b', 3000) s:find('ga*b*c*') for run in s:gmatch('a*b*c*') do return #run end"
    assert clients[1]("EVAL", script, 0) == 3000
