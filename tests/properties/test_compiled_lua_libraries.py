"""The compiled libraries of scripts give what the ones in Lua and Python give, errors included."""

import json
import sys
from pathlib import Path

import msgpack
import pytest
from hypothesis import given
from hypothesis import strategies as st
from lupa.lua51 import LuaRuntime

from shardkv.scripting.lua_functions import Crossing
from tests.support.engine_client import EngineClient, FastPathClient
from tests.support.lua_world import lua_string, script_of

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
    return FastPathClient(), EngineClient()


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
        "local own = cjson.new() own.encode_max_depth(1) return {pcall(own.encode, {{}}), cjson.encode({{}})}",
        "local own = cjson.new() own.decode_array_with_array_mt(true) return own.encode(own.decode('[[], {}]'))",
        "local own = cjson.new() own.decode_max_depth(1e6) return own.decode(string.rep('[', 9000))",
        "local own = cjson.new() own.decode_max_depth(1e6) return own.decode(string.rep('{\"a\":', 9000))",
        "local own, t = cjson.new(), {} t[1] = t own.encode_max_depth(1e6) return own.encode(t)",
        "local own, t = cjson.new(), {} t.a = t own.encode_max_depth(1e6) return own.encode(t)",
        "return cmsgpack.unpack(string.rep('\\145', 9000))",
        "return cmsgpack.unpack(string.rep('\\1', 9000))",
        "return struct.unpack(string.rep('b', 9000), string.rep('a', 9000))",
        "return struct.pack('c0sc0', string.rep('a', 3000), string.rep('b', 9000), 12)",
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
def test_unusual_calls_have_the_same_results_and_errors(clients, script):
    alike(clients, script)


@pytest.mark.parametrize("library", ["cjson", "cmsgpack", "struct", "bit", "math"])
def test_the_corpus_that_is_compared_with_redis_gives_the_same(clients, library):
    lines = (Path(__file__).parents[1] / "compat" / "lua" / f"{library}.lua").read_bytes().splitlines()
    bodies = [line for line in lines if not line.startswith(b"--")]
    compiled, plain = (client("EVAL", script_of(bodies), 0) for client in clients)
    assert list(zip(bodies, compiled, strict=True)) == list(zip(bodies, plain, strict=True))


def literal(value):
    return lua_string(value) if isinstance(value, bytes) else b"(%r)" % value


#: Through Python a zero loses its sign, and the payload of a NaN is the platform's.
FINITE = NUMBER.filter(lambda number: number - number == 0 and number).map(float)
ARGUMENTS = st.lists(FINITE | st.integers(0, 40) | st.sampled_from([b"", b"3", b"a\0bcdefgh"]), max_size=5)
FORMAT = st.lists(st.sampled_from([*"bBhHlLTiIxsc <>!q?", "c0", "c3", "i0", "i3", "I9", "i33", "!2", "!3"]), max_size=5)
BIT = ["tobit", "bnot", "bswap", "band", "bor", "bxor", "lshift", "rshift", "arshift", "rol", "ror", "tohex"]


@given(letters=FORMAT, values=ARGUMENTS, data=st.binary(max_size=30), place=st.integers(-2, 9))
def test_struct_bit_and_random_numbers_are_alike(clients, letters, values, data, place):
    form, given = lua_string("".join(letters).encode()), b"".join(b", " + literal(value) for value in values)
    bodies = [b"return struct.pack(%b%b)" % (form, given), b"return struct.pack('>f<d'%b)" % given]
    bodies += [b"return struct.unpack(%b, %b, %d)" % (form, lua_string(data), place), b"return struct.size(%b)" % form]
    bodies += [b"return bit.%b(%b)" % (name.encode(), given[1:]) for name in BIT]
    bodies += [b"math.randomseed(%d) return math.random(), math.random(%b)" % (place, given[1:])]
    alike(clients, script_of(bodies))


ITEMS = r"a b . %a %A %d %s %w %p %x %z %u %l %c %. [ab] [^a] [a-c%d] []] [^]] [a-] [%]] * + - ? ( ) () ^ $"
RARER = "%b() %f[%w] %1 %2 % [ %b %f %0 (.-) (a*) \0"
PATTERN = st.lists(st.sampled_from([*ITEMS.split(), *RARER.split()]), max_size=7)
SUBJECT = st.text("aab1 .()]-B\0\té", max_size=12)
REPLACEMENTS = (
    rb"""'x' '%0%1' '%2%%' '%' 7 {a='A',b=false,['1']={}} string.upper function(a,b)return(b)end true""".split()
)


@given(pattern=PATTERN, subject=SUBJECT, place=st.integers(-14, 14))
def test_patterns_match_as_in_the_interpreter_itself(clients, pattern, subject, place):
    both = b"%b, %b" % (lua_string(subject.encode()), lua_string("".join(pattern).encode()))
    bodies = [b"return string.find(%b, %d, true)" % (both, place)]
    for name in (b"find", b"match"):
        bodies += [b"return string.%b(%b%b)" % (name, both, more) for more in (b"", b", %d" % place)]
    bodies += [b"return string.gsub(%b, %b)" % (both, each) for each in (*REPLACEMENTS, b"'', %d" % place)]
    bodies += [b"local t = {} for a, b in string.gmatch(%b) do t[#t + 1] = {a, b} end return t" % both]
    native = LuaRuntime(encoding=None).execute(b"local cjson = {null = {}} " + script_of(bodies), name=b"@user_script")
    compiled = clients[0]("EVAL", script_of(bodies), 0)
    assert [text.encode() if isinstance(text, str) else text for text in compiled] == list(native.values())


@pytest.mark.parametrize(
    "script",
    [
        "return #cjson.encode(cmsgpack.unpack(cmsgpack.pack(cjson.decode('[' .. ('{\"a\":1.5},'):rep(2e5) .. '1]'))))",
        "return {pcall(cjson.decode, '[1,')}",
        "return struct.unpack('Bc0', struct.pack('Bc0', 2, bit.tohex(math.random(9), 2)))",
        "return #(('a,'):rep(1e5):gsub('(%a+),', '%1'))",
    ],
)
def test_no_size_and_no_error_needs_the_python_versions(clients, script):
    calls = []
    sys.setprofile(lambda frame, *_: calls.append(frame) if frame.f_code is Crossing._perform.__code__ else None)
    try:
        reply = clients[0].raw("EVAL", script, 0)
    finally:
        sys.setprofile(None)
    assert not reply.startswith(b"-")
    assert not calls


@pytest.mark.parametrize("count", [300, 5000])
def test_many_arguments_with_equal_hashes_stay_one_string_each(clients, count):
    """Lua compares strings by their addresses, so an argument must be the string that a script would make."""
    script = """
        local distinct, seen = 0, {}
        for i, word in ipairs(ARGV) do
          if (word:sub(1, 9) .. word:sub(10)) ~= word then return -i end
          distinct, seen[word] = distinct + (seen[word] and 0 or 1), true
        end
        return distinct + (ARGV[200] == KEYS[1] and 0 or 0.5e9) -- """ + str(count)
    words = [f"{number % (count - 50):0140}" for number in range(count)]
    for turn in range(2):  # each text is a new script, which Python starts; the second finds the strings of the first
        assert clients[0]("EVAL", f"{script} {turn}", 1, words[199], *words) == count - 50


def test_gmatch_does_not_take_the_analysis_of_another_pattern(clients):
    script = "local s = string.rep('b', 3000) s:find('ga*b*c*') for run in s:gmatch('a*b*c*') do return #run end"
    assert clients[1]("EVAL", script, 0) == 3000
