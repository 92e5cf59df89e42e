"""Generates Lua scripts: programs with varargs, tail calls and coroutines; library calls with extreme arguments; and
scripts that use up their memory at an awkward moment."""

from random import Random
from typing import Final

#: ``show`` turns any values into text. Plain Lua survives a function with many parameters and ``...`` only on a stack
#: that is large already, so there each thread begins with ``grow``.
PRELUDE: Final = """
local function show_one(value, depth)
  local kind = type(value)
  if kind == 'number' then return value ~= value and 'nan' or string.format('%.17g', value) end
  if kind == 'string' then return '"' .. value:sub(1, 5000) .. '"' .. (#value > 5000 and #value or '') end
  if kind == 'boolean' then return tostring(value) end
  if kind ~= 'table' or depth == 3 then return kind end
  local parts = {}
  for k, v in pairs(value) do parts[#parts + 1] = show_one(k, 3) .. '=' .. show_one(v, depth + 1) end
  table.sort(parts)
  return '{' .. table.concat(parts, ',') .. '}'
end
local function show(...)
  local parts = {...}
  for i = 1, select('#', ...) do parts[i] = show_one(parts[i], 1) end
  return table.concat(parts, ' ')
end
local function range(n) local t = {} for i = 1, n do t[i] = i end return t end
local function grow() if ARGV[1] == 'plain' then collectgarbage('stop') unpack({}, 1, 7900) end end
local function deep(n, f) if n == 0 then return (f()) end return (deep(n - 1, f)) end
local function pass(...) return ... end
grow()
"""

# ---- library calls

#: The functions that are meant to differ from plain Lua's, or whose results depend on the interpreter.
NOT_COMPARED: Final = ("collectgarbage", "gcinfo", "math.random", "math.randomseed", "os.clock", "string.dump")
#: Returns the names of all functions that a script can reach.
FUNCTION_NAMES: Final = """
local names = {}
for name, value in pairs(_G) do
  if type(value) == 'function' then names[#names + 1] = name end
  for member, each in pairs(type(value) == 'table' and name ~= '_G' and name ~= 'server' and value or {}) do
    if type(each) == 'function' then names[#names + 1] = name .. '.' .. member end
  end
end
table.sort(names)
return names"""

_SMALL: Final = ("0", "1", "2", "3", "-1", "-3", "1.5", "-0.5", "'2'", "255", "7997", "8000", "-20000", "nil")
#: As a C int, each of these is small.
_WRAPPING: Final = ("2^32", "2^32+2", "2^53", "2^63", "-2^63", "1e308", "1/0", "-1/0", "0/0", "'0x1p9999'")
_HUGE: Final = ("2^31-1", "2^31-2", "2^31", "-2^31", "-2^31+1", "2^30", "'2147483647'")
_STRINGS: Final = (
    "''", "'a'", "'abc abc'", "'a\\0b'", "'%'", "'%1'", "'(a)(b?)'", "'[a'", "'.-'", "'%d %s %q'", "'%99.99f'", "'#'",
    "'return ...'", "'[1,{}]'", "'>i8c0s'", "'count'", "'ping'", "('a'):rep(300)", "('a*'):rep(150)",
)  # fmt: skip
_TABLES: Final = (
    "{}", "{3, 1, 2}", "{'b', 'a', {}}", "{a = 1}", "{[0] = 0, [-1] = 1}", "range(40)", "{[2^31-1] = 'x'}",
    "setmetatable({}, {__index = pass, __call = pass, __metatable = 1})",
)  # fmt: skip
_OTHERS: Final = (
    "nil", "true", "false", "pass", "type", "rawget", "function() end", "function() error('mine') end",
    "coroutine.create(pass)", "coroutine.create(function(...) coroutine.yield() end)",
)  # fmt: skip
#: With a huge number, plain Lua crashes in the first, and takes minutes or gigabytes in the others.
_UNSAFE_IF_HUGE: Final = ("unpack", "table.insert", "string.rep")


def library_call(rng: Random, name: str) -> tuple[str, bool]:
    """A script that calls this function, and whether plain Lua survives it."""
    # In the sandbox too, table.insert at a position far below zero runs until it is killed.
    numbers = (*_SMALL, *_WRAPPING, *(() if name == "table.insert" else _HUGE))
    kinds = [numbers, numbers, _STRINGS, _TABLES, _OTHERS]
    likely = {"string": _STRINGS, "table": _TABLES, "unpack": _TABLES, "math": numbers}.get(name.split(".")[0])
    arguments = [rng.choice(rng.choice(kinds)) for _ in range(rng.choice((0, 1, 2, 2, 3, 3, 4, 5)))]
    if arguments and likely and rng.random() < 0.8:
        arguments[0] = rng.choice(likely)
    if name == "pcall" and not arguments:  # Redis has its own pcall, which accepts that.
        arguments = ["nil"]
    passed = ", ".join(f"a[{place}]" for place in range(1, len(arguments) + 1))
    call = rng.choice((f"return {name}({passed})", f"return pass({name}({passed}))", f"return f({passed})"))
    script = f"local f, a = {name}, {{{', '.join(arguments)}}}\nreturn show(pcall(function() {call} end)) .. show(a)"
    if rng.random() < 0.2 and name not in ("coroutine.yield", "coroutine.running"):
        script = f"local shown = coroutine.wrap(function() {script} end)() collectgarbage() return shown"
    return script, name not in _UNSAFE_IF_HUGE or not set(arguments) & set(_HUGE)


# ---- programs


class _Function:
    """The text of a function that may call those in ``callees``."""

    def __init__(self, rng: Random, callees: list[str]) -> None:
        self._rng, self._callees = rng, callees
        self._names = [f"p{number}" for number in range(rng.choice((0, 1, 3, 4, 5, 8, 30, 100, 180)))]
        self._varargs = ["..."] if rng.random() < 0.85 else []
        body = "\n".join(self._statement(2) for _ in range(rng.randrange(4)))
        self.text = f"({', '.join(self._names + self._varargs)})\nlocal x, y = 1, 2\n{body}\n{self._return()} end"

    def _variable(self) -> str:
        return self._rng.choice(("x", "y", *self._names[:2], *self._names[-2:]))

    def _values(self, depth: int = 2) -> str:
        return ", ".join(self._value(depth) for _ in range(self._rng.randint(1, 3)))

    def _value(self, depth: int) -> str:
        rng = self._rng
        if not depth or rng.random() < 0.5:
            return rng.choice(("nil", "7", "'s'", self._variable(), self._variable(), *self._varargs * 4))
        if rng.random() < 0.5:
            return self._call(depth - 1)
        form = rng.choice(("({})", "{{{}}}", "({} or {})", "({} and {})", "({} == {})", "lazy[{} or {}]"))
        return form.format(self._value(depth - 1), self._value(depth - 1))

    def _call(self, depth: int) -> str:
        rng = self._rng
        if rng.random() < 0.1:
            return f"unpack(range({rng.choice((0, 15, 17, 21, 45))}))"
        forms = ["pass(", "select('#', ", "coroutine.yield(", "pcall(pass, ", "pcall(string.rep, ", "lazy("]
        forms += [f"{name}(" for name in self._callees[-2:]] * 2 + ["coroutine.wrap(pass)("]
        return ("('s'):rep(" if rng.random() < 0.02 else rng.choice(forms)) + self._values(depth) + ")"

    def _return(self) -> str:
        return "return " + (self._call(2) if self._rng.random() < 0.6 else self._values())

    def _statement(self, depth: int) -> str:
        simple = (
            f"{self._variable()} = {self._values()};",
            f"do local a, b, c = {self._values()}; note(a, b, c) end",
            f"note({self._values()});",
            f"note((function() return {self._variable()} end)());",
            f"if {self._value(1)} then {self._return()} end",
            "if ARGV[1] ~= 'plain' then collectgarbage('step') end",
        )
        if not depth or self._rng.random() < 0.7:
            return self._rng.choice(simple)
        loops = ("for i = 1, 2 do {} end", "for _ in pairs(range(2)) do {} end", "while true do {} break end")
        return self._rng.choice((*loops, "repeat {} until note()")).format(self._statement(depth - 1))


def program(rng: Random) -> str:
    """Functions that call each other inside a coroutine, at some depth of its stack."""
    lines = [
        "local own, notes, lazy = {}, {}, setmetatable({}, {__index = pass, __call = pass})",
        "local function note(...) notes[#notes + 1] = show(...) return #notes % 2 == 0 or #notes > 50 end",
    ]
    callees: list[str] = []
    for name in rng.sample(("own.find", "own:rep", "own.next", "own:insert", "own.other"), rng.randint(1, 3)):
        lines.append(f"function {name}{_Function(rng, callees).text}")
        callees.append(name)
    call = f"{callees[-1]}(unpack(range({rng.choice((0, 0, 2, 6, 40))})))"
    return (
        "\n".join(lines)
        + f"""
        local thread = coroutine.create(function(...)
          grow() note(...) deep({rng.randrange(120)}, function() note({call}) end)
        end)
        for _ = 1, 6 do note(coroutine.resume(thread, unpack(range({rng.choice((0, 1, 16, 17, 50))})))) end
        return table.concat(notes, ';')"""
    )


# ---- full memory

#: Each takes memory in a place that the script does not control.
_AWKWARD: Final = (
    "coroutine.resume(fresh, unpack(many))",
    "coroutine.resume(waiting, unpack(many))",
    "coroutine.resume(dead, unpack(many))",
    "local outer = coroutine.running() coroutine.wrap(function() coroutine.resume(outer, unpack(many)) end)()",
    "chain()",
    "xpcall(error, error)",
    "redis.call('echo', #many)",
    "redis.call('exists', unpack(many))",
    "redis.call('no such command')",
    "redis.pcall({}, {}, pass)",
    "for i = 1, #many do many[i] = redis.sha1hex(i) end",
    "redis.call('lrange', 'list', 0, -1)",
    "cjson.decode(cjson.encode(many))",
    "cmsgpack.unpack(cmsgpack.pack(unpack(many)))",
    "struct.unpack(('b'):rep(#many), ('x'):rep(#many))",
    "bit.band({})",
    "cjson.new().encode(many)",
    "loadstring('local function f(a, b, c, d, ...) return type(...) end return f()')()",
    "strings = nil for i = 1, 300 do redis.status_reply('x' .. i) collectgarbage('step') end",
)


def filling_script(rng: Random) -> str:
    """A script that uses up nearly all memory, and then does something that needs more. If it succeeds, it returns 1.
    Its table of strings may be about to double."""
    actions = " ".join(f"function() {action} end," for action in rng.sample(_AWKWARD, 3))
    return f"""
        local many, strings, kept = range({rng.choice((10, 30, 500, 7000))}), {{}}, range(200)
        local fresh, dead = coroutine.create(pass), coroutine.create(pass)
        local waiting = coroutine.create(function() coroutine.yield() end)
        coroutine.resume(dead) coroutine.resume(waiting)
        local chain = pass
        for _ = 1, 205 do local inner = chain chain = coroutine.wrap(function() inner() end) end
        for i = 1, {rng.choice((0, 0, 2**15 - rng.randrange(3000)))} do strings[i] = 's' .. i end
        local actions = {{{actions}}}
        local block = ('x'):rep(2^17)
        local function add(i, size) kept[i] = block:sub(1, size - i) end
        local function run()
          local spare = ('y'):rep({rng.choice((0, 100, 3000, 100_000, 280_000, 400_000))})
          collectgarbage()
          local size = #block
          for i = 1, #kept do if not pcall(add, i, size) then size = math.max(size / 2, 201) end end
          spare = nil
          collectgarbage()
          for i = 1, #actions do pcall(actions[i]) end
          return 1
        end
        return {rng.choice(("deep", "coroutine.wrap(deep)"))}({rng.choice((0, 10, rng.randrange(9000)))}, run)"""
