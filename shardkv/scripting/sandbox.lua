--[[ The environment of scripts, created once per interpreter.

It runs before any script does, and it alone sees what scripts must not: the `python` table, `debug`, and the real
tables behind the read-only ones. It returns the few functions that `host.py` calls.

It relies on five mechanisms.

1. Read-only tables. Lua 5.1 has none, so what scripts see of a library is an empty table (a *face*) whose metatable
   reads from the real one and rejects writes. Each function that bypasses metatables to read (next, pairs, rawget ...)
   or write (rawset, setmetatable, table.insert ...) is replaced by one that handles faces.
2. Python errors. A Python callback is a C function that raises an exception object, whose text `take` gives. Wherever
   a script can catch an error, that object is turned into what Redis would have raised, so no script ever holds one.
3. Time. A hook runs every COUNT instructions; every PATIENCE times, or always when so much memory is in use that
   single instructions can be slow, it checks the clock. Work that C does in one instruction is charged by `charge`,
   and after a slow command the host calls `urge`. All of these call `look`, which polls Python every SLICE seconds.
   Once Python stops the script, every instruction raises. Coroutines have their own hooks, hence the wrapped
   coroutine.resume.
4. Line numbers. An error names the line that caused it, found by skipping the frames of this file (OWN).
5. Guards. This is plain Lua 5.1.5, and some calls would end the process. They never reach it: see `unpack`, `compile`
   and the coroutines.
]]

local functions, options = ...
local python = python
local debug, string, table, coroutine, os = debug, string, table, coroutine, os
local getinfo, sethook = debug.getinfo, debug.sethook
local type, select, next, error, rawget, rawset, tostring = type, select, next, error, rawget, rawset, tostring
local setmetatable, getmetatable, setfenv, loadstring = setmetatable, getmetatable, setfenv, loadstring
local native_pcall, native_xpcall, native_pairs, unpack = pcall, xpcall, pairs, unpack
local concat, gsub, match, sub, native_rep = table.concat, string.gsub, string.match, string.sub, string.rep
local clock, collect, dump = os.clock, collectgarbage, string.dump
local tonumber, modf = tonumber, math.modf

local OWN = getinfo(1, "S").source
-- Internal chunks, which never appear in error locations.
local INTERNAL = {[OWN] = true, ["=crossing"] = true, ["=cjson.lua"] = true, ["=cmsgpack.lua"] = true}
local OWN_POSITION = "^" .. OWN:sub(2) .. ":%d+:"  -- in messages
local COUNT, COUNT_HEAVY, COUNT_DOOMED = 200, 20, 1
local HEAVY = 8 * 1024            -- kilobytes in use above which single instructions can be slow
local LARGE = 2 * 1024            -- above this they can take milliseconds, so every hook checks the clock
local compiled = options.compiled  -- the compiled libraries, if there are any
local PATIENCE = compiled and 1 or 16  -- the compiled hook calls ours only once a millisecond
local SLICE = 0.005               -- seconds between polls of Python
local WORK = 2 * 1000 * 1000      -- units of work in C that take about a slice
local DEPTH = options.depth       -- nested tables in a reply

local py = {}
for name, fn in native_pairs(functions) do
  py[name] = python.as_function(fn)
end
if options.quicken then
  for _, name in native_pairs({"call", "pcall"}) do
    py[name] = options.quicken(py[name], py.check_time_soon, py.no_memory)
  end
end
local take, poll, format_double = py.take, py.poll, py.format_double

local reals = {}  -- face -> the table behind it
local metas = {}  -- face -> what getmetatable shows of it

-- What indexing a string finds: the string library, and what the instructions of rewriting.py look up.
local string_methods = setmetatable({["(select)"] = select}, {__mode = "k"})

-- These strings must exist at all times. Lua and lupa use them where a failed allocation would end the process.
debug.getregistry().pinned = {"C stack overflow", "error in error handling", "debug"}

-- ---- time

local next_look, doomed, work, heavy, patience = nil, nil, 0, false, PATIENCE
local hook

--- Ask whether the script may go on. Raises if not.
local function look()
  local now = clock()
  if not next_look then
    next_look = now + SLICE
  elseif now >= next_look then
    doomed = poll()
    next_look = clock() + SLICE
  end
end

local debugging, browse  -- the debugger's line hook, and its instruction count interval
local guarded  -- defined below: the only function that continues after a script is killed
local within = false  -- user code is running inside `guarded`; only that can be killed

local INTERRUPTED = compiled and 3 or 2  -- the level of the function that the hook has interrupted

function hook()
  if not doomed then
    if not heavy then
      local used = collect("count")
      if used < HEAVY then
        patience = patience - (used < LARGE and 1 or PATIENCE)
        if patience > 0 then
          return
        end
        patience = PATIENCE
      else
        heavy = true
        sethook(hook, "", COUNT_HEAVY)
      end
    end
    if not within then
      return
    end
    look()
    if not doomed then
      if heavy then
        sethook(hook, "", COUNT_HEAVY)
      end
      return
    end
  end
  if getinfo(INTERRUPTED, "f").func ~= guarded then
    -- Hooks are per thread, and the script may have been killed while in another thread.
    sethook(hook, "l", COUNT_DOOMED)
    error({err = doomed}, 0)
  end
end

if compiled then
  hook = compiled.own.pace(hook)
end

--- Account for work done in C (a unit is about a byte copied).
local function charge(units)
  work = work + units
  if work > WORK then
    work = 0
    next_look = next_look or 0
    look()
    if doomed then
      sethook(hook, "l", COUNT_DOOMED)
      error({err = doomed}, 0)
    end
  end
end

--- After a slow command: check the time at the next instruction, and more often from then on.
local function urge()
  heavy, next_look = true, 0
  sethook(hook, "", 1)
end

-- ---- errors

local OUT_OF_MEMORY = "not enough memory"
local null = options.libraries.cjson.null  -- the only userdata that scripts may hold

local function is_exception(e)
  return type(e) == "userdata" and e ~= null
end

--- An error as a script may see it. What redis.call has raised becomes a table.
local function caught(e)
  if is_exception(e) then
    return {err = take(e), ignore_error_stats_update = py.is_counted(e) or nil}
  end
  return e
end

local recent_closures, last_closure = setmetatable({}, {__mode = "v"}), 0

--- Let a tail call of a function that was made for a script keep the caller's frame, as with a library function. Only
--- the latest ones are remembered, because a table does not shrink.
local function as_library_function(closure)
  last_closure = last_closure % 64 + 1
  string_methods[recent_closures[last_closure] or closure] = nil
  recent_closures[last_closure] = closure
  string_methods[closure] = true
  return closure
end

--- The frame to report in an error: the script's, not one of ours or of C.
local function culprit(level)
  local info = getinfo(level, "Sl")
  while info and (INTERNAL[info.source] or info.what == "C" or info.what == "tail") do
    level = level + 1
    info = getinfo(level, "Sl")
  end
  return info
end

local function on_error(e)
  e = caught(e)
  local info = culprit(3)
  if type(e) ~= "table" or reals[e] then
    e = {err = "ERR " .. tostring(e)}
  end
  if info then
    rawset(e, "source", info.source)
    rawset(e, "line", info.currentline)
  end
  return e
end

--- Re-raise a native function's error, as if it had been called in the place of our caller, or of the
--- function `up` levels above it.
local function complain(e, name, up)
  if e == OUT_OF_MEMORY then
    error(e, 0)
  end
  local info = getinfo(2 + up, "n")
  if info and info.name and info.name ~= "" then
    name = info.name
  else
    local caller = getinfo(3 + up, "S")
    if caller and caller.what == "C" then
      name = "?"  -- called by pcall or similar, so the name is unknown
    end
  end
  local method = info and info.namewhat == "method"
  if type(e) == "string" then
    e = gsub(e, "^bad argument #(%d+) to '%?'", function(place)
      if method then
        place = place - 1
        if place == 0 then
          return "calling '" .. name .. "' on bad self"
        end
      end
      return "bad argument #" .. place .. " to '" .. name .. "'"
    end)
  end
  error(e, 3 + up)
end

-- ---- read-only tables

local READONLY = "Attempt to modify a readonly table"

local function refuse_write()
  error(READONLY, 2)
end

local function face_of(real, missing, meta)
  local face = setmetatable({}, {__index = real, __newindex = refuse_write})
  if missing then
    setmetatable(real, {__index = missing})
  end
  reals[face] = real
  metas[face] = meta
  return face
end

local function outcome(ok, ...)
  if ok then
    return true, ...
  end
  local e = ...
  if is_exception(e) then
    return false, take(e)
  end
  if type(e) == "table" then
    local text = rawget(e, "err")
    if type(text) == "string" or type(text) == "number" then
      e = text
    end
  elseif type(e) == "string" and match(e, OWN_POSITION) then
    local info = getinfo(3, "Sl")  -- error("...", 2) refers to the caller of pcall
    e = (info and info.currentline > 0 and info.short_src .. ":" .. info.currentline or "?") .. match(e, ":%d+(:.*)")
  end
  return false, e
end

local function rethrow(name, ok, ...)
  if ok then
    return ...
  end
  complain((...), name, 1)
end

--- Passes on any number of results. A tail call of `rethrow` would hide the caller's name from `complain`.
local function results(...)
  return ...
end

--- An argument as the 64-bit integer that Lua's library makes of it on x86-64, or nil if it is no number.
local function c_integer(value)
  local number = tonumber(value)
  return number and (number > -2 ^ 63 and number < 2 ^ 63 and modf(number) or -2 ^ 63)
end

--- The same, cut to a C int.
local function c_int(value)
  local number = c_integer(value)
  return number and (number % 2 ^ 32 + 2 ^ 31) % 2 ^ 32 - 2 ^ 31
end

-- ---- the base library

local base = {
  _VERSION = _VERSION, assert = assert, error = error, gcinfo = gcinfo, ipairs = ipairs, rawequal = rawequal,
  select = select, tonumber = tonumber, tostring = tostring, type = type,
}

local C_STACK = 8000  -- the arguments and results of a C function, together
local SMALL = {}  -- the set of some small integers, which is quicker to ask than `type`
for number = 1, 256 do
  SMALL[number] = true
end

--- Lua's own function overruns its stack if the size of the range does not fit a C int (CVE-2025-46817).
base.unpack = compiled and compiled.own.unpack or function(...)
  local t, from, to = ...
  if type(t) == "table" then
    if from == nil and to == nil and #t < 1000 then
      return unpack(t)
    elseif SMALL[from] and SMALL[to == nil and #t or to] then
      return unpack(t, from, to)
    end
  end
  local first = type(t) == "table" and (from == nil and 1 or c_int(from))
  local last = first and c_int(to == nil and #t or to)
  if not last then
    return (rethrow("unpack", native_pcall(unpack, ...)))
  elseif first > last then
    return
  elseif last - first + 1 + select("#", ...) > C_STACK then
    error("too many results to unpack", 2)
  elseif to ~= nil then
    return unpack(t, first, last)
  elseif from ~= nil then  -- each argument takes the room of a result
    return unpack(t, first)
  end
  return unpack(t)
end

function base.pcall(...)
  if select("#", ...) == 0 then
    return false
  end
  return outcome(native_pcall(...))
end

function base.xpcall(...)
  local f, handler = ...
  if type(handler) ~= "function" then
    return results(rethrow("xpcall", native_pcall(native_xpcall, ...)))
  end
  return native_xpcall(f, function(e)
    if doomed then
      return e
    end
    return handler(caught(e))
  end)
end

function base.next(...)
  local t, key = ...
  if type(t) == "table" then
    return next(reals[t] or t, key)
  end
  return (rethrow("next", native_pcall(next, ...)))
end

function base.pairs(...)
  local t = ...
  local real = reals[t]
  if real then
    return function(_, key) return next(real, key) end, t, nil
  end
  if type(t) ~= "table" then
    return (rethrow("pairs", native_pcall(native_pairs, ...)))
  end
  return next, t, nil
end

function base.rawget(...)
  local t, key = ...
  if type(t) ~= "table" or key == nil then
    return (rethrow("rawget", native_pcall(rawget, ...)))
  end
  return rawget(reals[t] or t, key)
end

function base.rawset(...)
  local t = ...
  if reals[t] then
    error(READONLY, 0)
  elseif type(t) ~= "table" or select("#", ...) < 3 then
    return (rethrow("rawset", native_pcall(rawset, ...)))
  end
  return rawset(...)
end

function base.getmetatable(...)
  local t = ...
  if t == nil then
    return (rethrow("getmetatable", native_pcall(getmetatable, ...)))
  elseif reals[t] then
    return metas[t]
  elseif type(t) == "userdata" then
    return nil
  end
  local meta = getmetatable(t)
  return metas[meta] or meta
end

function base.setmetatable(...)
  if reals[(...)] then
    error(READONLY, 0)
  end
  local ok, result = native_pcall(setmetatable, ...)
  if not ok then
    complain(result, "setmetatable", 0)
  end
  return result
end

function base.collectgarbage(what, argument)
  if type(what) == "string" then
    what = match(what, "^%Z*")  -- Lua ignores what follows a NUL
  end
  -- Allow only queries and collections: stopping the collector would affect later scripts.
  if what == nil or what == "collect" or what == "step" then
    charge(collect("count") * 200)
    local result = collect(what or "collect", argument)
    charge(1)
    return result
  elseif what == "count" then
    return collect("count")
  elseif what == "stop" or what == "restart" or what == "setpause" or what == "setstepmul" then
    return 0
  end
  return (rethrow("collectgarbage", native_pcall(collect, what, argument)))
end

local env  -- the globals of scripts, set below
local TEXT_MAX = 2 ^ 30  -- Lua counts the lines and brackets of a text in a C int (CVE-2025-46819)

--- Compile text. Bytecode would start with ESC: after a leading space it is a syntax error, as it is for Redis.
local function compile(text, name)
  if #text > TEXT_MAX then
    return nil, "the text is too long to compile"
  elseif text:sub(1, 1) == "\27" then
    text = " " .. text
  end
  charge(#text * 20)
  local fn, message = loadstring(text, name)
  if fn then
    local rewritten, refusal = py.rewrite(dump(fn))
    if refusal then
      return nil, getinfo(fn, "S").short_src .. ": " .. refusal
    elseif rewritten then
      fn, message = loadstring(rewritten)
    end
  end
  if not fn then
    return nil, message
  end
  return setfenv(fn, env)
end

local function is_text(value)
  return type(value) == "string" or type(value) == "number"
end

function base.loadstring(...)
  local text, name = ...
  if not is_text(text) or (name ~= nil and not is_text(name)) then
    return (rethrow("loadstring", native_pcall(loadstring, ...)))
  end
  return compile(tostring(text), name or text)
end

--- The pieces are joined first. A reader that ran inside Lua's parser could free the chunk's name (CVE-2025-49844).
function base.load(...)
  local reader, name = ...
  if type(reader) ~= "function" or (name ~= nil and not is_text(name)) then
    return (rethrow("load", native_pcall(load, ...)))
  end
  local pieces, size = {}, 0
  while true do
    local ok, piece = native_pcall(reader)
    if not ok then
      return nil, caught(piece)
    end
    if piece == nil or piece == "" then
      break
    end
    if not is_text(piece) then
      return nil, "reader function must return a string"
    end
    size = size + 1
    pieces[size] = piece
  end
  return compile(concat(pieces), name or "=(load)")
end

-- ---- coroutines

local native_create, native_resume, native_yield = coroutine.create, coroutine.resume, coroutine.yield
local status = coroutine.status
local threads = {running = coroutine.running, status = status}

-- Lua ends the process if it has no memory to grow the stack of a coroutine that is not running. A suspended one has
-- room for 20 values. So more than FEW are passed as PACKED and a table, which the coroutine itself unpacks.
local FEW, PACKED = 16, {}

local function received(...)
  local first, values, count = ...
  if first == PACKED then
    return unpack(values, 1, count)
  end
  return ...
end

function threads.yield(...)
  return received(native_yield(...))
end

local function new_thread(name, f)
  if type(f) ~= "function" or string_methods[f] or getinfo(f, "S").what == "C" then
    complain("bad argument #1 to '?' (Lua function expected)", name, 1)
  end
  return native_create(function(...) return f(received(...)) end)
end

local function resumed(ok, ...)
  if ok then
    return true, ...
  end
  return false, caught((...))
end

--- Give a coroutine its hook for as long as it runs. Lua would keep that entry even after the coroutine is collected.
local function watch(thread)
  if doomed then  -- coroutines could take every turn of the paced hook, so this thread would never notice
    sethook(hook, "l", COUNT_DOOMED)
    error({err = doomed}, 0)
  elseif debugging then
    sethook(thread, debugging, "l", browse)
  else
    sethook(thread, hook, "", heavy and COUNT_HEAVY or COUNT)
  end
end

local function unwatch(thread, ...)
  sethook(thread)
  return ...
end

local function resume_watched(thread, ...)
  if status(thread) ~= "suspended" then  -- Lua refuses this, and a coroutine that runs must keep its hook
    return native_resume(thread)
  end
  local count = select("#", ...)
  if count > C_STACK - 3 then
    error("too many arguments to resume", 3)
  end
  watch(thread)
  if count > FEW then
    return unwatch(thread, native_resume(thread, PACKED, {...}, count))
  end
  return unwatch(thread, native_resume(thread, ...))
end

function threads.create(f)
  return (new_thread("create", f))
end

function threads.resume(thread, ...)
  if type(thread) ~= "thread" then
    return (rethrow("resume", native_pcall(native_resume, thread, ...)))
  end
  return resumed(resume_watched(thread, ...))
end

local function wrapped(ok, ...)
  if ok then
    return ...
  end
  error(caught((...)), 3)
end

function threads.wrap(f)
  local thread = new_thread("wrap", f)
  return as_library_function(function(...)
    return wrapped(resume_watched(thread, ...))
  end)
end

-- ---- strings

local strings = {}
for name, fn in native_pairs(string) do
  strings[name] = fn
end

function strings.rep(...)
  local s, n = ...
  if type(s) ~= "string" or type(n) ~= "number" or not (n >= 0 and n < 2 ^ 31) then
    s, n = is_text(s) and tostring(s), c_int(n)
    if not (s and n) then
      return (rethrow("rep", native_pcall(native_rep, ...)))
    end
  end
  if s == "" then
    return ""
  elseif #s * n > 100000 then
    charge(#s * n)
  end
  return native_rep(s, n)
end

--- A function whose work grows with the length of its first argument.
local function charged(name)
  local native = string[name]
  strings[name] = function(...)
    local s = ...
    if type(s) == "string" and #s > 65536 then
      charge(#s)
    end
    return (rethrow(name, native_pcall(native, ...)))
  end
end

charged("reverse")
charged("lower")
charged("upper")

-- ---- tables

local tables = {}
for name, fn in native_pairs(table) do
  tables[name] = fn
end
local native_insert, native_remove, native_sort = table.insert, table.remove, table.sort

local MANY = 10000  -- the elements that C may move or sort without a charge

--- Whether C may walk over this many indexes, and if so, charge for it. A negative position or a table with holes can
--- ask for billions, far more than there are elements in memory. Such a loop must run in Lua, where it can be killed.
local function may_walk(count)
  if count > collect("count") * 64 then
    return false
  end
  charge(count * 10)
  return true
end

function tables.insert(...)
  local t, place, value = ...
  if reals[t] then
    error(READONLY, 0)
  end
  local count = type(t) == "table" and select("#", ...)
  if count == 2 then
    return native_insert(t, place)
  end
  if count ~= 3 or type(place) ~= "number" or not (place >= 1 and place < 2 ^ 31 and place % 1 == 0) then
    place = count == 3 and c_int(place)
    if not place then
      return (rethrow("insert", native_pcall(native_insert, ...)))
    end
  end
  if #t - place < MANY or may_walk(#t - place) then
    return native_insert(t, place, value)
  end
  for index = #t, place, -1 do
    rawset(t, index + 1, rawget(t, index))
  end
  rawset(t, place, value)
end

function tables.remove(...)
  local t, place = ...
  if type(t) ~= "table" or place ~= nil and not tonumber(place) then
    return (rethrow("remove", native_pcall(native_remove, ...)))
  end
  local first = place and #t > MANY and c_int(place)
  if not first or first < 1 or #t - first < MANY or may_walk(#t - first) then
    return native_remove(t, place)
  end
  local removed = rawget(t, first)
  for index = first, #t do
    rawset(t, index, rawget(t, index + 1))
  end
  return removed
end

--- A function for C to call once for each element of `t`. Only one that is written in Lua can be interrupted.
local function interruptible(f, t)
  if #t > MANY and getinfo(f, "S").what == "C" then
    return function(a, b) return f(a, b) end
  end
  return f
end

function tables.sort(...)
  local t, less = ...
  if type(t) ~= "table" or less ~= nil and type(less) ~= "function" then
    return (rethrow("sort", native_pcall(native_sort, ...)))
  elseif #t > MANY then
    less = interruptible(less or function(a, b) return a < b end, t)
  end
  local ok, e = native_pcall(native_sort, t, less)
  if not ok then
    if e == "invalid order function for sorting" then
      complain(e, "sort", 0)
    end
    error(e, 0)
  end
end

for _, name in native_pairs({"foreach", "foreachi"}) do
  local native = table[name]
  tables[name] = function(...)
    local t, f = ...
    if type(t) ~= "table" or type(f) ~= "function" then
      return (rethrow(name, native_pcall(native, ...)))
    end
    return native(reals[t] or t, interruptible(f, t))
  end
end

function tables.maxn(...)
  charge(1000)
  return (rethrow("maxn", native_pcall(table.maxn, ...)))
end

-- ---- the end of a script

--- Call a function that may be killed at any instruction, and reset the kill state afterwards.
function guarded(fn)
  next_look, work, patience, within = nil, 0, PATIENCE, true
  local ok, result, more = native_xpcall(fn, on_error)
  within = false
  if not ok or doomed or heavy or debugging then
    sethook(hook, "", COUNT)
    doomed, heavy = nil, false
  end
  return ok, result, more
end

-- ---- putting it together

local patterns = compiled and compiled.string or options.patterns(string, {
  charge = charge, complain = complain, pcall = native_pcall, memfind = py.memfind,
  as_library_function = as_library_function, c_integer = c_integer, c_int = c_int,
})
for name, fn in native_pairs(patterns) do
  strings[name] = fn
end
strings.gfind = strings.gmatch
options.platforms(base, strings, complain)
local format_portably = strings.format

for name, fn in native_pairs(strings) do
  string_methods[name] = fn
end
for _, library in native_pairs({base, strings, tables, threads}) do
  for _, fn in native_pairs(library) do
    if type(fn) == "function" then
      string_methods[fn] = true
    end
  end
end

local function no_global(_, name)
  error("Script attempted to access nonexistent global variable '" .. tostring(name) .. "'", 2)
end

local string_face = face_of(strings)
base.string = string_face
base.table = face_of(tables)
base.coroutine = face_of(threads)
base.os = face_of({clock = py.read_clock and function() return py.read_clock(clock()) end or clock})

local string_meta = getmetatable("")
string_meta.__index = string_methods
metas[string_meta] = face_of({__index = string_face})

local globals_meta = face_of({__index = no_global})
env = face_of(base, no_global, globals_meta)
base._G = env

for name, functions in native_pairs(options.libraries) do
  base[name] = face_of(functions)
end

local api = {}
for name, value in native_pairs(options.constants) do
  api[name] = value
end
for _, name in native_pairs(options.api) do
  api[name] = py[name]
end
local api_face = face_of(api)
base.redis = api_face
base.server = api_face

if options.functions then
  base.__redis__err__handler = nil
else
  base.__redis__err__handler = on_error
end

-- ---- replies

local CRLF = "\r\n"
local encode

local function integer(number)
  if number ~= number or number >= 2 ^ 63 or number < -2 ^ 63 then
    return ":-9223372036854775808\r\n"
  end
  return format_portably(":%d\r\n", number)
end

local function one_line(text)
  return (gsub(text, "[\r\n]", " "))
end

--- The same for a text that goes through a C string, which ends at a zero.
local function one_c_line(text)
  return one_line((gsub(text, "%z.*", "")))
end

local function pairs_of(out, n, t, resp3, depth, with_values)
  local count, at = 0, n + 1
  n = at
  for key, value in next, t do
    n = encode(out, n, key, resp3, depth)
    if with_values then
      n = encode(out, n, value, resp3, depth)
    end
    count = count + 1
  end
  local sign = "*"
  if resp3 then
    sign = with_values and "%" or "~"
  elseif with_values then
    count = count * 2
  end
  out[at] = sign .. count .. CRLF
  return n
end

--- The error codes in the reply being built, or nil if there are none. An error that a command returned is recorded
--- as "", because it is already counted.
local error_codes

--- The word by which INFO errorstats counts an error.
local function code_of(text)
  local code = match(text, "^([^ ]*) ")
  return code and #code < 31 and code or "ERR"
end

local function note_error(code)
  error_codes = error_codes or {}
  error_codes[#error_codes + 1] = code
end

local function encode_table(out, n, t, resp3, depth)
  local field = rawget(t, "err")
  if type(field) == "string" then
    note_error(rawget(t, "ignore_error_stats_update") == true and "" or code_of(field))
    out[n + 1] = "-" .. one_c_line(field) .. CRLF
    return n + 1
  end
  field = rawget(t, "ok")
  if type(field) == "string" then
    out[n + 1] = "+" .. one_c_line(field) .. CRLF
    return n + 1
  end
  field = rawget(t, "double")
  if type(field) == "number" then
    local text = format_double(field)
    out[n + 1] = resp3 and "," .. text .. CRLF or "$" .. #text .. CRLF .. text .. CRLF
    return n + 1
  end
  field = rawget(t, "map")
  if type(field) == "table" then
    return pairs_of(out, n, reals[field] or field, resp3, depth + 3, true)
  end
  field = rawget(t, "set")
  if type(field) == "table" then
    return pairs_of(out, n, reals[field] or field, resp3, depth + 3, false)
  end
  field = rawget(t, "big_number")
  if type(field) == "string" then
    local text = one_line(field)
    out[n + 1] = resp3 and "(" .. text .. CRLF or "$" .. #text .. CRLF .. text .. CRLF
    return n + 1
  end
  field = rawget(t, "verbatim_string")
  if type(field) == "table" then
    local text, kind = rawget(field, "string"), rawget(field, "format")
    if type(text) == "string" and type(kind) == "string" then
      if resp3 then
        kind = (gsub(kind, "%z.*", "") .. "   "):sub(1, 3)  -- a C string ends at a NUL
        out[n + 1] = "=" .. #text + 4 .. CRLF .. kind .. ":" .. text .. CRLF
      else
        out[n + 1] = "$" .. #text .. CRLF .. text .. CRLF
      end
      return n + 1
    end
  end
  local at, count = n + 1, 0
  n = at
  local item = rawget(t, 1)
  while item ~= nil do
    count = count + 1
    n = encode(out, n, item, resp3, depth + 1)
    item = rawget(t, count + 1)
  end
  out[at] = "*" .. count .. CRLF
  return n
end

--- Appends the pieces of one value's reply to `out` after index `n`; returns the new end. `depth` counts the slots of
--- the stack that Redis has in use here: an array takes one, a map or a set three.
function encode(out, n, value, resp3, depth)
  local kind = type(value)
  if depth > DEPTH then
    note_error("ERR")
    out[n + 1] = "-ERR reached lua stack limit\r\n"
    return n + 1
  end
  if kind == "string" then
    out[n + 1] = "$" .. #value .. CRLF
    out[n + 2] = value
    out[n + 3] = CRLF
    return n + 3
  elseif kind == "number" then
    out[n + 1] = integer(value)
  elseif kind == "table" then
    return encode_table(out, n, value, resp3, depth)
  elseif kind == "boolean" then
    local speaks3 = py.speaks_resp3()
    if speaks3 and resp3 then
      out[n + 1] = value and "#t\r\n" or "#f\r\n"
    elseif speaks3 then
      out[n + 1] = value and ":1\r\n" or ":0\r\n"
    elseif value then
      out[n + 1] = ":1\r\n"
    else
      out[n + 1] = resp3 and "_\r\n" or "$-1\r\n"
    end
  else
    out[n + 1] = resp3 and "_\r\n" or "$-1\r\n"
  end
  return n + 1
end

local function encoded(value, resp3)
  local out = {}
  error_codes = nil
  encode(out, 0, value, resp3, 2)
  return concat(out), error_codes and concat(error_codes, " ")
end

-- ---- running

--- The result for host.py, except for plain values: true, the bytes of a reply and the codes of the errors in it, if any; or
--- true, nil, the error and its location.
local function finish(ok, result, resp3)
  if ok then
    local codes
    ok, result, codes = guarded(function() return encoded(result, resp3) end)
    if ok then
      return true, result, codes
    end
  end
  if result == OUT_OF_MEMORY then
    -- `take` relies on this string being in Lua already.
    return true, nil, "ERR not enough memory: the script needs more than lua-memory-limit allows"
  end
  if type(result) ~= "table" then
    return true, nil, "ERR " .. tostring(result)
  end
  local text = rawget(result, "err")
  if type(text) == "number" then
    text = tostring(text)
  elseif type(text) ~= "string" then
    text = "ERR unknown error"
  end
  text = gsub(text, "%z.*", "")  -- a C string ends at a NUL
  local line = rawget(result, "line")
  return true, nil, text, rawget(result, "source"), type(line) == "number" and tostring(line) or nil,
    rawget(result, "ignore_error_stats_update") == true
end

--- Run user code, under the debugger if there is one.
local function protect(fn)
  if debugging then
    sethook(debugging, "l", browse)
  end
  return guarded(fn)
end

--- Run a script with the globals KEYS and ARGV, or a function with these as its arguments.
local function execute(fn, k, a)
  base.KEYS, base.ARGV = k, a
  local ok, result = (debugging and protect or guarded)(fn)
  base.KEYS, base.ARGV = false, false
  return ok, result
end

if options.functions then
  local callback, its_keys, its_arguments  -- xpcall passes no arguments, and a closure per call is slow
  local function call_back() return callback(its_keys, its_arguments) end

  function execute(fn, k, a)
    callback, its_keys, its_arguments = fn, k, a
    local ok, result = guarded(call_back)
    callback, its_keys, its_arguments = nil, nil, nil
    return ok, result
  end
end

--- The entry point of host.py.
local function run(fn, resp3, k, a)
  local ok, result = execute(fn, k, a)
  if ok then
    local kind = type(result)
    if kind == "string" or kind == "number" or kind == "nil" then
      return result
    end
    if kind == "table" and rawget(result, "ok") == "OK" and rawget(result, "err") == nil then
      return true  -- the OK of SET and similar commands
    end
  end
  return finish(ok, result, resp3)
end

--- The entry points of the fast path (scripts.pyx), which refers to a function by a number.
local handles, last_handle = setmetatable({}, {__mode = "v"}), 0
local registry = debug.getregistry()
registry[-1], registry[-2], registry[-3] = execute, finish, handles
registry[-5] = function() charge(WORK + 1) end  -- for lua_libraries.pyx

local function new_handle(fn)
  last_handle = last_handle + 1
  handles[last_handle] = fn
  return last_handle
end

--- While a library loads its globals are these few; `load_library` returns nil or the error's text.
local load_api = {register_function = py.register_function, log = py.log}
for name, value in native_pairs(options.constants) do
  if name:sub(1, 4) == "LOG_" or name:sub(1, 6) == "REDIS_" then
    load_api[name] = value
  end
end
local load_face = face_of(load_api, no_global)
local load_globals = setmetatable({redis = load_face, server = load_face}, {__index = no_global})
local env_meta = getmetatable(env)

local function load_library(fn)
  env_meta.__index = load_globals
  local ok, result = protect(fn)
  env_meta.__index = base
  if ok then
    return nil
  end
  if type(result) == "table" then
    result = rawget(result, "err")
  end
  return tostring(result)
end

--- From now on scripts run under the debugger that the chunk `make` returns.
local function attach(make, functions)
  local on_line, breakpoint, report
  for name, fn in native_pairs(functions) do
    functions[name] = python.as_function(fn)
  end
  on_line, browse, breakpoint, report = make(functions, {
    real = function(t) return reals[t] or t end,
    global = function(name) return base[name] end,
    compile = compile, pcall = base.pcall, getinfo = getinfo, getlocal = debug.getlocal,
  })
  debugging, api.breakpoint, api.debug = on_line, breakpoint, report
end

--- Run the chunk of library_state.lua.
local function keep_states(chunk)
  return chunk(debug, reals)
end

sethook(hook, "", COUNT)
for _, name in native_pairs({"debug", "python", "io", "package", "require", "os", "dofile", "loadfile", "module", "newproxy"}) do
  _G[name] = nil
end
return compile, run, load_library, urge, attach, new_handle, keep_states
