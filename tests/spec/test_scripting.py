"""Scripts: the EVAL family, SCRIPT, the ``redis`` table, what is propagated, and how long a script may run."""

from hashlib import sha1

import pytest

from shardkv.config import Config
from shardkv.errors import ReplyError
from tests.support.engine_client import EngineClient, encode_words, refused


def sha(script: str) -> str:
    return sha1(script.encode()).hexdigest()


def place(script: str, line: int = 1) -> str:
    """The location suffix of a script error."""
    return f" script: {sha(script)}, on @user_script:{line}."


# ---- running


def test_eval_passes_keys_and_arguments(kv: EngineClient) -> None:
    assert kv("EVAL", "return {KEYS[1], KEYS[2], ARGV[1], #KEYS, #ARGV}", 2, "a", "b", "c") == ["a", "b", "c", 2, 1]


def test_eval_passes_many_arguments_in_order(kv: EngineClient) -> None:
    words = [f"w{place}" for place in range(20_000)]
    script = "return {#KEYS, #ARGV, KEYS[1], KEYS[#KEYS], ARGV[1], ARGV[#ARGV]}"
    assert kv("EVAL", script, 9_999, *words) == [9_999, 10_001, "w0", "w9998", "w9999", "w19999"]
    assert kv("EVAL", "return {#KEYS, #ARGV}", 0) == [0, 0]


def test_eval_does_not_see_the_keys_of_the_previous_script(kv: EngineClient) -> None:
    kv("EVAL", "KEYS[2] = 'x' ARGV.left = 'y'", 1, "a")
    assert kv("EVAL", "return {#KEYS, ARGV.left or 'gone'}", 0) == [0, "gone"]


@pytest.mark.parametrize(
    ("words", "error"),
    [
        (("return 1", "x"), "ERR value is not an integer or out of range"),
        (("return 1", -1), "ERR Number of keys can't be negative"),
        (("return 1", 2, "a"), "ERR Number of keys can't be greater than number of args"),
        (("return (", 0), "ERR Error compiling script (new function): user_script:1: unexpected symbol near '<eof>'"),
    ],
)
def test_eval_refuses_invalid_arguments(kv: EngineClient, words: tuple[str | int, ...], error: str) -> None:
    with refused(error):
        kv("EVAL", *words)


def test_evalsha_finds_the_scripts_of_eval_and_script_load(kv: EngineClient) -> None:
    name = kv("SCRIPT", "LOAD", "return 1")
    assert name == sha("return 1")
    assert kv("EVALSHA", name, 0) == 1
    assert kv("EVALSHA", name.upper(), 0) == 1
    kv("EVAL", "return 2", 0)
    assert kv("SCRIPT", "EXISTS", sha("return 2"), sha("return 3"), name.upper()) == [1, 0, 1]
    assert kv("SCRIPT", "SHOW", name) == "return 1"
    assert kv("SCRIPT", "FLUSH") == "OK"
    for unknown in (name, "no sha"):
        with refused("NOSCRIPT No matching script. Please use EVAL."):
            kv("EVALSHA", unknown, 0)


def test_the_script_cache_evicts_scripts_of_eval_but_not_of_script_load(kv: EngineClient) -> None:
    kept = kv("SCRIPT", "LOAD", "return 'kept'")
    kv("EVAL", "return 'first'", 0)
    for number in range(500):
        kv("EVAL", f"return {number}", 0)
    assert kv("SCRIPT", "EXISTS", kept, sha("return 'first'"), sha("return 0"), sha("return 499")) == [1, 0, 1, 1]
    assert "number_of_cached_scripts:501\r\n" in kv("INFO", "memory")
    assert "evicted_scripts:1\r\n" in kv("INFO", "stats")


def test_script_flush_frees_the_memory_of_scripts(kv: EngineClient) -> None:
    def held() -> int:
        line = next(line for line in kv("INFO", "memory").splitlines() if line.startswith("used_memory_vm_eval:"))
        return int(line.partition(":")[2])

    for number in range(200):  # Lua's registry grows once, and stays so.
        kv("EVAL", f"return {number}", 0)
    kv("SCRIPT", "FLUSH")
    before = held()
    for number in range(1000):
        kv("SCRIPT", "LOAD", f"return redis.call('get', 'key:{number}')")
    assert held() > before + 500_000
    kv("SCRIPT", "FLUSH")
    assert held() < before + 100_000


# ---- errors


def test_an_eval_error_names_the_script_and_the_line(kv: EngineClient) -> None:
    script = "local x = 1\nreturn redis.call('incr', 'a', 'b')"
    with refused("ERR Wrong number of args calling Redis command from script" + place(script, 2)):
        kv("EVAL", script, 0)


def test_eval_passes_on_a_returned_error_unchanged(kv: EngineClient) -> None:
    with refused("MY err"):
        kv("EVAL", "return redis.error_reply('MY err')", 0)
    with refused("ERR one"):
        kv("EVAL", "return redis.error_reply('one')", 0)


def test_eval_keeps_the_error_code_of_a_failed_command(kv: EngineClient) -> None:
    kv("RPUSH", "list", "a")
    script = "return redis.call('get', 'list')"
    with refused("WRONGTYPE Operation against a key holding the wrong kind of value" + place(script)):
        kv("EVAL", script, 0)
    assert kv("EVAL", "return redis.pcall('get', 'list').err:sub(1, 9)", 0) == "WRONGTYPE"
    assert kv("EVAL", "local ok, e = pcall(redis.call, 'get', 'list') return {type(e), e:sub(1, 9)}", 0) == [
        "string",
        "WRONGTYPE",
    ]


def test_info_counts_an_error_in_a_script_once(kv: EngineClient) -> None:
    kv("RPUSH", "list", "a")
    with pytest.raises(ReplyError):
        kv("EVAL", "return redis.call('get', 'list')", 0)
    assert "errorstat_WRONGTYPE:count=1\r\n" in kv("INFO", "errorstats")


# ---- replies


@pytest.mark.parametrize(
    ("script", "raw2", "raw3"),
    [
        ("return 3.99", b":3\r\n", b":3\r\n"),
        ("return -3.99", b":-3\r\n", b":-3\r\n"),
        ("return 1e20", b":-9223372036854775808\r\n", b":-9223372036854775808\r\n"),
        (
            "return {1.7, 'x', false, true}",
            b"*4\r\n:1\r\n$1\r\nx\r\n$-1\r\n:1\r\n",
            b"*4\r\n:1\r\n$1\r\nx\r\n_\r\n:1\r\n",
        ),
        ("redis.setresp(3) return true", b":1\r\n", b"#t\r\n"),
        ("redis.setresp(3) return {false}", b"*1\r\n:0\r\n", b"*1\r\n#f\r\n"),
        ("return {double = 1.5}", b"$3\r\n1.5\r\n", b",1.5\r\n"),
        ("return {map = {a = 1}}", b"*2\r\n$1\r\na\r\n:1\r\n", b"%1\r\n$1\r\na\r\n:1\r\n"),
        ("return {set = {a = true}}", b"*1\r\n$1\r\na\r\n", b"~1\r\n$1\r\na\r\n"),
        ("return {big_number = '12'}", b"$2\r\n12\r\n", b"(12\r\n"),
        ("return {verbatim_string = {format = 'txt', string = 'a'}}", b"$1\r\na\r\n", b"=5\r\ntxt:a\r\n"),
        ("return {ok = 'a\\nb'}", b"+a b\r\n", b"+a b\r\n"),
        ("return {1, nil, 3}", b"*1\r\n:1\r\n", b"*1\r\n:1\r\n"),
        ("return function() end", b"$-1\r\n", b"_\r\n"),
    ],
)
def test_eval_converts_lua_values_to_replies(kv: EngineClient, script: str, raw2: bytes, raw3: bytes) -> None:
    assert kv.raw("EVAL", script, 0) == raw2
    assert kv.other(resp3=True).raw("EVAL", script, 0) == raw3


def test_replies_come_to_the_script_as_resp2_until_it_asks_for_resp3(kv: EngineClient) -> None:
    kv("HSET", "hash", "f", "v")
    kv("ZADD", "zset", 1.5, "m")
    kv("SADD", "set", "m")
    assert kv("EVAL", "return redis.call('hgetall', 'hash')[2]", 0) == "v"
    assert kv("EVAL", "return type(redis.call('get', 'none'))", 0) == "boolean"
    script = """
        redis.setresp(3)
        return {redis.call('hgetall', 'hash').map.f, redis.call('zscore', 'zset', 'm').double * 2,
                redis.call('smembers', 'set').set.m and 'in', type(redis.call('get', 'none'))}
    """
    assert kv("EVAL", script, 0) == ["v", 3, "in", "nil"]
    assert kv("EVAL", "return redis.call('hgetall', 'hash')[2]", 0) == "v"


# ---- what a script may do


@pytest.mark.parametrize("command", ["multi", "eval", "subscribe", "auth", "script|load"])
def test_eval_refuses_noscript_commands(kv: EngineClient, command: str) -> None:
    words = ", ".join(f"'{word}'" for word in [*command.split("|"), "a", "0"][:3])
    script = f"return redis.pcall({words}).err" if command != "multi" else "return redis.pcall('multi').err"
    assert kv("EVAL", script, 0) == "ERR This Redis command is not allowed from script"


def test_blpop_and_wait_do_not_block_in_a_script(kv: EngineClient) -> None:
    assert kv("EVAL", "return redis.call('blpop', 'list', 0)", 0) is None
    assert kv("EVAL", "return redis.call('wait', 1, 0)", 0) == 0
    kv("RPUSH", "list", "x")
    assert kv("EVAL", "return redis.call('blpop', 'list', 0)", 0) == ["list", "x"]
    assert kv("EVAL", "return redis.call('time')", 0) == ["1700000000", "0"]


def test_select_in_a_script_does_not_affect_the_caller(kv: EngineClient) -> None:
    kv("EVAL", "redis.call('select', 3) redis.call('set', 'here', 'v')", 0)
    assert kv("EXISTS", "here") == 0
    kv("SELECT", 3)
    assert kv("EXISTS", "here") == 1


def test_time_stands_still_in_a_script(kv: EngineClient) -> None:
    kv("SET", "short", "v", "PX", 5)
    kv.world.meanwhile = lambda: None
    assert kv("EVAL", "local a = redis.call('get', 'short') return {a, redis.call('pttl', 'short')}", 0) == ["v", 5]


def test_eval_propagates_its_writes_and_not_the_script(kv: EngineClient) -> None:
    sent = kv.propagated()
    kv("EVAL", "redis.call('set', KEYS[1], 'v') redis.call('get', KEYS[1])", 1, "a")
    kv("EVAL", "redis.call('set', 'a', 'v') redis.call('incr', 'n') return redis.call('spop', 'none')", 0)
    kv("EVAL", "return redis.call('get', 'a')", 0)
    assert sent == [
        [b"set", b"a", b"v"],
        [b"MULTI"],
        [b"set", b"a", b"v"],
        [b"incr", b"n"],
        [b"EXEC"],
    ]


def test_a_failed_script_keeps_its_earlier_writes(kv: EngineClient) -> None:
    sent = kv.propagated()
    with pytest.raises(ReplyError):
        kv("EVAL", "redis.call('set', 'a', 'v') error('no more')", 0)
    assert kv("GET", "a") == "v"
    assert sent == [[b"set", b"a", b"v"]]


def test_set_repl_none_stops_propagation_for_one_script(kv: EngineClient) -> None:
    sent = kv.propagated()
    kv("EVAL", "redis.set_repl(redis.REPL_NONE) redis.call('set', 'a', 1) redis.call('hset', 'h', 'f', 1)", 0)
    kv("EVAL", "redis.call('set', 'b', 1)", 0)
    assert sent == [[b"set", b"b", b"1"]]


def test_eval_runs_as_part_of_a_transaction(kv: EngineClient) -> None:
    sent = kv.propagated()
    kv("MULTI")
    kv("INCR", "n")
    kv("EVAL", "return redis.call('incr', 'n')", 0)
    assert kv("EXEC") == [1, 2]
    assert sent == [[b"MULTI"], [b"INCR", b"n"], [b"incr", b"n"], [b"EXEC"]]


# ---- flags


def test_a_read_only_script_cannot_write(kv: EngineClient) -> None:
    script = "#!lua flags=no-writes\nreturn redis.call('set', 'a', 1)"
    with refused("ERR Write commands are not allowed from read-only scripts." + place(script, 2)):
        kv("EVAL", script, 0)
    for name in ("set', 'a', '1", "publish', 'a', 'b", "pfcount', 'a"):
        script = f"return redis.pcall('{name}').err"
        assert kv("EVAL_RO", script, 0) == "ERR Write commands are not allowed from read-only scripts."
    assert kv("EVAL_RO", "return redis.call('get', 'a')", 0) is None
    with refused("ERR Can not execute a script with write flag using *_ro command."):
        kv("EVAL_RO", "#!lua\nreturn 1", 0)


@pytest.mark.parametrize(
    ("line", "error"),
    [
        ("#!lua", "ERR Invalid script shebang"),
        ("#!py\nx", "ERR Unexpected engine in script shebang: #!py"),
        ("#!lua flags=no-writes,\nx", "ERR Unexpected flag in script shebang: "),
        ("#!lua foo=1\nx", "ERR Unknown lua shebang option: foo=1"),
    ],
)
def test_eval_refuses_an_invalid_shebang(kv: EngineClient, line: str, error: str) -> None:
    with refused(error):
        kv("EVAL", line, 0)


# ---- permissions


def test_a_script_has_the_acl_permissions_of_its_caller(kv: EngineClient, other: EngineClient) -> None:
    kv("ACL", "SETUSER", "u", "on", ">p", "~k*", "+@all", "-set")
    other("AUTH", "u", "p")
    script = "return redis.pcall('set', 'k', 'v').err"
    assert other("EVAL", script, 0).startswith("NOPERM ACL failure in script: ")
    assert other("EVAL", "return redis.pcall('get', 'x').err", 0).startswith("NOPERM ACL failure in script: ")
    script = "return {redis.acl_check_cmd('set', 'k', 'v'), redis.acl_check_cmd('get', 'k')}"
    assert other("EVAL", script, 0) == [None, 1]


# ---- a script that runs too long


@pytest.fixture
def hasty() -> EngineClient:
    """A client of an engine that treats a script as busy at once."""
    config = Config()
    config.set([(b"busy-reply-threshold", b"1")])
    client = EngineClient(config=config)
    client.engine.time.stopwatch = iter(range(10**9)).__next__  # one second per reading
    return client


LOOP = "while true do end"


def test_the_invalidations_of_a_busy_script_follow_its_reply(hasty: EngineClient) -> None:
    other, cache, replies = hasty.other(), hasty.other(resp3=True), []
    cache("CLIENT", "TRACKING", "ON")
    hasty.world.meanwhile = lambda: replies.append(other.raw("PING"))
    script = "local old = redis.call('GET', 'k') redis.call('SET', 'k', 1) for i = 1, 1e7 do end return old"
    assert cache.raw("EVAL", script, 0) == b"_\r\n>2\r\n$10\r\ninvalidate\r\n*1\r\n$1\r\nk\r\n"
    assert replies[0].startswith(b"-BUSY")


def test_time_advances_in_a_busy_script(hasty: EngineClient) -> None:
    hasty.world.microseconds = iter(range(hasty.world.microseconds(), 10**18, 10**6)).__next__
    script = "local began = redis.call('TIME')[1] for i = 1, %d do end return redis.call('TIME')[1] - began"
    assert hasty("EVAL", script % 1, 0) == 0
    assert hasty("EVAL", script % 10**7, 0) > 0


def test_other_clients_get_busy_and_may_kill_the_script(hasty: EngineClient) -> None:
    other = hasty.other()
    replies: list[bytes] = []

    def meanwhile() -> None:
        replies.append(other.raw("GET", "a"))
        replies.append(other.raw("MULTI"))
        replies.append(other.raw("DISCARD"))
        replies.append(other.raw("FUNCTION", "KILL"))
        replies.append(other.raw("SCRIPT", "KILL"))

    hasty.world.meanwhile = meanwhile
    with refused("ERR Script killed by user with SCRIPT KILL..." + place(LOOP)):
        hasty("EVAL", LOOP, 0)
    busy = b"-BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE.\r\n"
    assert replies == [busy, b"+OK\r\n", b"+OK\r\n", busy, b"+OK\r\n"]
    assert other("GET", "a") is None


@pytest.mark.parametrize(
    "script",
    [
        "while true do pcall(function() while true do end end) end",
        "while true do xpcall(function() while true do end end, function() while true do end end) end",
        "while true do coroutine.resume(coroutine.create(function() while true do end end)) end",
        "while true do pcall(coroutine.wrap(function() while true do end end)) end",
        "local f = coroutine.wrap(function() while true do end end) while true do pcall(f) end",
        "while true do pcall(string.gsub, 'aaa', 'a', function() while true do end end) end",
        "local t = setmetatable({}, {__index = function() while true do end end}) return t.x",
        "local function f() return pcall(f) end while true do f() end",
        "while true do pcall(redis.call, 'ping') end",
        "return {load(function() return 1 end)}",
    ],
)
def test_script_kill_ends_a_script_that_catches_errors(hasty: EngineClient, script: str) -> None:
    other = hasty.other()
    hasty.world.meanwhile = lambda: other.send("SCRIPT", "KILL")
    with pytest.raises(ReplyError, match=r"^ERR Script killed by user with SCRIPT KILL\.\.\."):
        hasty("EVAL", script, 0)
    assert hasty("EVAL", "return 1", 0) == 1


def test_script_kill_leaves_no_state_behind_at_any_moment(hasty: EngineClient) -> None:
    """Even while its reply is being encoded."""
    other = hasty.other()
    script = "local t = {} for i = 1, 30000 do t[i] = {i} end return t"
    looks = killed = last = 0

    def meanwhile() -> None:
        nonlocal looks
        looks += 1
        if looks == last:
            other.send("SCRIPT", "KILL")

    hasty.world.meanwhile = meanwhile
    hasty.raw("EVAL", script, 0)
    for moment in range(1, looks, looks // 10 + 1):
        looks, last = 0, moment
        killed += hasty.raw("EVAL", script, 0).startswith(b"-ERR Script killed by user")
        assert hasty("EVAL", "return 1", 0) == 1
    assert killed


def test_script_kill_does_not_affect_the_next_script(hasty: EngineClient) -> None:
    """Not while its arguments are passed in, which would also kill the next script."""
    other = hasty.other()
    hasty.world.meanwhile = lambda: other.send("SCRIPT", "KILL")
    arguments = ["x"] * 300_000
    for _ in range(3):
        assert hasty.raw("EVAL", "return #ARGV", 1, "k", *arguments)[:8] in (b":300000\r", b"-ERR Scr")
        assert hasty("EVAL", "return 1", 0) == 1


def test_script_kill_refuses_a_script_that_has_written(hasty: EngineClient) -> None:
    other = hasty.other()
    replies: list[bytes] = []

    def meanwhile() -> None:
        replies.append(other.raw("SCRIPT", "KILL"))
        if len(replies) == 3:
            hasty.engine.scripts.overtime.abandon()

    hasty.world.meanwhile = meanwhile
    sent = hasty.propagated()
    with pytest.raises(ReplyError):
        hasty("EVAL", "redis.call('set', 'a', 1) while true do end", 0)
    assert all(reply.startswith(b"-UNKILLABLE Sorry the script already executed write commands") for reply in replies)
    assert sent == [[b"set", b"a", b"1"]]


def test_other_clients_do_not_disturb_a_busy_script(hasty: EngineClient) -> None:
    other = hasty.other()
    waiting = hasty.other()
    waiting.send("BLPOP", "list", 0)
    sent = hasty.propagated()

    def meanwhile() -> None:
        other.raw("AUTH", "x")
        hasty.world.meanwhile = lambda: None

    hasty.world.meanwhile = meanwhile
    script = """
        redis.call('rpush', 'list', 'a')
        for i = 1, 3000000 do end
        return redis.call('llen', 'list')
    """
    assert hasty("EVAL", script, 0) == 1
    assert waiting.taken() == b"*2\r\n$4\r\nlist\r\n$1\r\na\r\n"
    assert [words[0] for words in sent] == [b"rpush", b"LPOP"]


def test_script_kill_and_function_kill_return_notbusy_when_nothing_runs(kv: EngineClient) -> None:
    for container in ("SCRIPT", "FUNCTION"):
        with refused("NOTBUSY No scripts in execution right now."):
            kv(container, "KILL")


def test_eval_is_binary_safe(kv: EngineClient) -> None:
    data = bytes(range(256))
    kv.engine.run(
        kv.session, [encode_words(["EVAL", "redis.call('set', KEYS[1], ARGV[1]) return ARGV[1]", 1, data, data])]
    )
    assert kv.taken() == b"$256\r\n%b\r\n" % data
    assert kv.raw("GET", data) == b"$256\r\n%b\r\n" % data


# ---- libraries (more in tests/compat/test_lua_libraries_oracle.py)


def test_scripts_can_use_the_lua_libraries_but_not_change_them(kv: EngineClient) -> None:
    assert (
        kv("EVAL", "return cjson.encode({1, {a = cjson.null}, cjson.decode(ARGV[1])})", 0, '"x"')
        == '[1,{"a":null},"x"]'
    )
    assert kv("EVAL", "return cmsgpack.unpack(cmsgpack.pack({1, 'x'}))", 0) == [1, "x"]
    assert kv("EVAL", "return {struct.pack('>h', 258), bit.band(7, 3), cjson.null}", 0) == ["\x01\x02", 3, None]
    for library in ("cjson", "cmsgpack", "struct", "bit"):
        script = f"{library}.pack = nil"
        with refused("ERR user_script:1: Attempt to modify a readonly table" + place(script)):
            kv("EVAL", script, 0)


def test_a_lua_library_error_names_the_line_even_in_a_tail_call(kv: EngineClient) -> None:
    script = "local x = 1\nreturn cjson.decode('[1,')"
    with refused("ERR user_script:2: Expected value but found T_END at character 4" + place(script, 2)):
        kv("EVAL", script, 0)
    assert kv("EVAL", "return select(2, pcall(struct.pack, 'i'))", 0).startswith("bad argument #2 to '?'")


def test_a_script_that_runs_out_of_memory_in_a_library_does_not_affect_the_next(kv: EngineClient) -> None:
    kv("CONFIG", "SET", "lua-memory-limit", "8mb")
    fill = """
    local t = {}
    for i = 1, 10000 do
        t[i] = string.rep('x', 1000) .. i
        if i % 1000 == 0 then pcall(cjson.encode, t) end
    end
    """
    for _ in range(3):
        with refused("ERR not enough memory: the script needs more than lua-memory-limit allows"):
            kv("EVAL", fill, 0)
        assert kv("EVAL", "return cjson.encode({1})", 0) == "[1]"


@pytest.mark.parametrize(
    ("number", "word"),
    [
        ("0.1", "0.1"),
        ("1/3", "0.3333333333333333"),
        ("1e-7", "1e-7"),
        ("2^62", "4611686018427387904"),
        ("1e300", "1e+300"),
    ],
)
def test_redis_call_passes_a_number_in_its_shortest_exact_form(kv: EngineClient, number: str, word: str) -> None:
    kv("EVAL", f"redis.call('set', KEYS[1], {number})", 1, "a")
    assert kv("GET", "a") == word


def test_coroutines_leave_nothing_in_the_interpreter(kv: EngineClient) -> None:
    script = """
        local kept = {}
        for i = 1, tonumber(ARGV[1]) do kept[i] = coroutine.wrap(function() coroutine.yield() end) kept[i]() end
        kept = nil
        for _ = 1, 20 do collectgarbage() end
        return collectgarbage('count')"""
    kilobytes = kv("EVAL", script, 0, 1)
    assert kv("EVAL", script, 0, 20_000) < kilobytes + 100


def test_the_table_library_ignores_metatables_and_can_return_nothing(kv: EngineClient) -> None:
    ordered = "setmetatable({}, {__newindex = function(t, k, v) table.insert(t, k) rawset(t, k, v) end})"
    assert kv("EVAL", f"local t = {ordered} t.a = 1 return t", 0) == ["a"]
    for call in ("remove({})", "remove({1}, 5)", "foreach({}, type)"):
        assert kv("EVAL", f"return select('#', table.{call})", 0) == 0


def test_config_resetstat_resets_the_count_of_evicted_scripts(kv: EngineClient) -> None:
    for number in range(501):
        kv("EVAL", f"return {number}", 0)
    assert "evicted_scripts:1\r" in kv("INFO", "stats")
    kv("CONFIG", "RESETSTAT")
    assert "evicted_scripts:0\r" in kv("INFO", "stats")


def test_python_can_hold_every_argument_of_a_call_without_allocating_in_lua(kv):
    for number in range(9000):  # Python holds each of these too.
        kv("SCRIPT", "LOAD", f"return {number}")
    lua = kv.engine.scripts._for_eval._lua
    before = lua.get_memory_used()
    held = [lua.globals() for _ in range(8000)]  # A call has at most 8,000 arguments.
    assert lua.get_memory_used() == before
    held.clear()
