"""Scripts that would crash plain Lua 5.1.5, or that the rewriting of bytecode could get wrong."""

from pathlib import Path

import pytest
from lupa.lua51 import LuaRuntime

from shardkv import scripting
from shardkv.errors import ReplyError
from shardkv.scripting.bytecode import VARARG, Chunk
from shardkv.scripting.rewriting import SAFE_PARAMETERS


def names(count):
    return ", ".join(f"p{number}" for number in range(count))


@pytest.mark.parametrize("bounds", ["0, 2^31 - 1", "-2^31, 2^31 - 1", "-2^31", "'-1', '2147483647'", "2^31, 2^32"])
def test_unpack_refuses_a_huge_range(kv, bounds):
    with pytest.raises(ReplyError, match="user_script:1: too many results to unpack"):
        kv("EVAL", f"return unpack({{1}}, {bounds})", 0)


def test_unpack_reaches_the_largest_and_the_smallest_index(kv):
    for index in ("2^31 - 1", "-2^31"):
        assert kv("EVAL", f"return {{unpack({{[{index}] = 7}}, {index}, {index})}}", 0) == [7]


@pytest.mark.parametrize("count", [3, 4, 100, 199])
def test_a_function_may_have_many_parameters_and_varargs(kv, count):
    function = f"local function f({names(count)}, ...) return #{{...}} end "
    calls = f"{{coroutine.wrap(f)(), f(('x'):rep({count + 2}):byte(1, -1))}}"
    assert kv("EVAL", f"{function} return {calls}", 0) == [0, 2]
    kv("FUNCTION", "LOAD", f"#!lua name=l\n{function} f() redis.register_function('f', function() return {calls} end)")
    assert kv("FCALL", "f", 0) == [0, 2]


def test_such_a_function_is_refused_if_it_has_no_register_to_spare(kv):
    script = f"local function f({names(124)}, ...) return {names(123)}, ... end"
    reason = "function at line 1 is too complex to have more than 3 named parameters and '...'"
    with pytest.raises(ReplyError, match=reason):
        kv("EVAL", script, 0)
    assert kv("EVAL", "return select(2, loadstring(ARGV[1], '=text'))", 0, script) == f"text: {reason}"


def test_the_sandbox_itself_has_no_such_function():
    lua = LuaRuntime(encoding=None)
    for file in Path(scripting.__file__).parent.glob("*.lua"):
        dump = lua.execute("return string.dump(loadstring(...))", file.read_bytes())
        chunk = Chunk(dump)
        assert chunk.dump() == dump
        assert all(each.parameters <= SAFE_PARAMETERS for each in chunk.functions if list(each.places_of(VARARG)))


def test_a_long_table_constructor_puts_each_item_in_its_place(kv):
    items = ",".join(f"tonumber({number})" for number in range(1, 29_001))
    check = "for n = 1, 29000 do if t[n] ~= n then return n end end return tonumber(...)"
    assert kv("EVAL", f"return (function(a, b, c, d, ...) local t = {{{items}}} {check} end)(1, 2, 3, 4, 0)", 0) == 0


@pytest.mark.parametrize("call", ["t.find(t, n - 1)", "t:find(n - 1)", "rawget(t, 'find')(t, n - 1)"])
def test_a_tail_call_takes_no_stack(kv, call):
    script = f"local t = {{}} function t:find(n) if n == 0 then return 0 end return {call} end return t:find(30000)"
    assert kv("EVAL", script, 0) == 0


def test_the_reader_of_load_has_finished_before_lua_parses(kv):
    script = "local n = 0 load(function() n = n + 1 collectgarbage() return n < 9 and '? ' or nil end) return n"
    assert kv("EVAL", script, 0) == 9


@pytest.mark.parametrize("level", ["0/0", "1/0", "-1/0", "4"])
def test_redis_log_refuses_an_invalid_level(kv, level):
    assert kv("EVAL", f"return select(2, pcall(redis.log, {level}, 'x'))", 0) == "ERR Invalid log level."


def test_an_unexpected_python_exception_reaches_a_script_as_text(kv, monkeypatch):
    monkeypatch.setattr("shardkv.scripting.api.sha1", lambda text: 1 / 0)
    assert kv("EVAL", "return select(2, pcall(redis.sha1hex, 'x'))", 0).startswith("ERR internal error: ZeroDivision")


def test_the_memory_limit_holds_right_after_a_call_of_python(kv):
    kv("CONFIG", "SET", "lua-memory-limit", "8mb")
    script = """
        local kept, block = {}, ('x'):rep(2^20)
        for i = 1, 5 do collectgarbage() kept[i] = block:sub(i + 1) end
        redis.sha1hex('x')
        for i = 6, 8 do kept[i] = block:sub(i + 1) end"""
    with pytest.raises(ReplyError, match="not enough memory"):
        kv("EVAL", script, 0)


@pytest.mark.parametrize("call", ["redis.call, {}", "redis.pcall, 'incrby', 'a', 'b'", "bit.band, {}", "redis.log, {}"])
def test_python_keeps_no_table_of_a_coroutine_after_an_error(kv, call):
    script = f"""
        local weak = setmetatable({{}}, {{__mode = 'k'}})
        local function watch(...)
          for _, each in pairs({{...}}) do weak[each] = type(each) == 'table' or nil end
          return ...
        end
        coroutine.wrap(function() watch(pcall(watch({call}))) end)()
        collectgarbage()
        return next(weak) == nil"""
    assert kv("EVAL", script, 0) == 1


def test_an_instance_of_cjson_outlives_its_coroutine_but_not_its_script(kv):
    kv("CONFIG", "SET", "lua-memory-limit", "2mb")
    script = """
        local json = coroutine.wrap(function() return cjson.new() end)()
        collectgarbage()
        json.encode_number_precision(2)
        return json.encode({1 / 3})"""
    for _ in range(100):
        assert kv("EVAL", script, 0) == "[0.33]"


def test_libraries_that_a_coroutine_has_used_first_outlive_it(kv):
    both = "cjson.encode(cmsgpack.unpack(cmsgpack.pack({1})))"
    script = f"coroutine.wrap(function() return {both} end)() collectgarbage() return {both}"
    assert kv("EVAL", script, 0) == kv("EVAL", script, 0) == "[1]"


def test_a_flush_resets_the_settings_of_cjson(kv):
    kv("EVAL", "cjson.encode_number_precision(2)", 0)
    assert kv("EVAL", "return cjson.encode(1.125)", 0) == "1.1"
    kv("SCRIPT", "FLUSH")
    assert kv("EVAL", "return cjson.encode(1.125)", 0) == "1.125"


def test_gsub_passes_on_the_error_of_its_function_unchanged(kv):
    script = "return select(2, pcall(function() return ('a'):gsub('a', rawget) end))"
    assert kv("EVAL", script, 0) == "bad argument #1 to '?' (table expected, got string)"


def test_the_values_of_cmsgpack_may_just_fill_the_memory(kv):
    packed = (b"\x94" + b"\x90" * 4) * 3000
    replies = set()
    for kilobytes in range(1200, 2400, 60):
        kv("CONFIG", "SET", "lua-memory-limit", kilobytes * 1024)
        reply = kv.raw("EVAL", "collectgarbage() cmsgpack.unpack(ARGV[1]) return 1", 0, packed)
        replies.add(b"not enough memory" in reply or reply)
    assert replies == {True, b":1\r\n"}


def test_functions_may_be_nested_as_deeply_as_in_lua(kv):
    assert kv("EVAL", "local function f() " * 185 + "return 7" + " end return f()" * 185, 0) == 7
