--[[ Saves and restores what a library of functions remembers between calls: the upvalues of its functions.

The state is saved as Lua statements, which another interpreter with the same library runs. Tables are built anew.
Functions cannot be, so they are numbered in the order in which they are found when the library has been loaded.

The chunk returns the function that makes the three entry points for one library.
]]

local debug, faces = ...
local getinfo, getupvalue, setupvalue = debug.getinfo, debug.getupvalue, debug.setupvalue
local getmetatable, setmetatable = debug.getmetatable, debug.setmetatable
local type, next, pcall, error, tostring = type, next, pcall, error, tostring
local loadstring, setfenv, format, concat = loadstring, setfenv, string.format, table.concat

local LIBRARY = "@user_function"
-- The limits of a state, which is saved before every call.
local VALUES_MAX, BYTES_MAX = 2000, 64 * 1024

local function number_text(number)
  if number ~= number then
    return "0/0"
  elseif number == 1 / 0 or number == -1 / 0 then
    return number > 0 and "1/0" or "-1/0"
  elseif number == 0 and 1 / number < 0 then
    return "1/(-1/0)"
  end
  return format("%.17g", number)
end

return function()
  local callbacks, fixed, names, upvalues = {}, {}, {}, {}
  local numbering = true  -- the library has not been called yet
  local out, values, bytes, seen, tables

  --- The expression for a value. The statements that give it its contents are added to `out`.
  local function walk(value)
    local kind = type(value)
    values = values + 1
    if values > VALUES_MAX then
      error("too many values")
    end
    if kind == "number" then
      return number_text(value)
    elseif kind == "string" then
      bytes = bytes + #value
      return bytes <= BYTES_MAX and format("%q", value) or error("too many bytes")
    elseif kind == "nil" or kind == "boolean" then
      return tostring(value)
    elseif seen[value] then
      return seen[value]
    end
    local name
    if kind == "table" and not faces[value] then
      tables = tables + 1
      name = "t[" .. tables .. "]"
      seen[value] = name
      out[#out + 1] = name .. "={}"
      for key, each in next, value do
        local plain = type(key) == "string" or type(key) == "number" or type(key) == "boolean"
        local text = plain and name .. "[" .. walk(key) .. "]=" .. walk(each) or error("a key is ordered by its address")
        out[#out + 1] = text
      end
      if getmetatable(value) then
        local text = "meta(" .. name .. "," .. walk(getmetatable(value)) .. ")"
        out[#out + 1] = text
      end
      return name
    end
    if numbering then
      fixed[#fixed + 1] = value
      names[value] = "f[" .. #fixed .. "]"
      local info = kind == "function" and getinfo(value, "Su")
      upvalues[value] = info and info.source == LIBRARY and info.nups or 0
    end
    name = names[value] or error("it did not exist when the library was loaded")
    seen[value] = name
    for place = 1, upvalues[value] do
      local _, each = getupvalue(value, place)
      local text = "up(" .. name .. "," .. place .. "," .. walk(each) .. ")"
      out[#out + 1] = text
    end
    return name
  end

  local function walk_all()
    for place = 1, #callbacks do
      walk(callbacks[place])
    end
    return concat(out, ";")
  end

  --- The statements, or nil if the state cannot be saved. The first call must follow the loading.
  local function save()
    out, values, bytes, seen, tables = {}, 0, 0, {}, 0
    local ok, text = pcall(walk_all)
    if numbering and not ok then
      names = {}
    end
    numbering, out, seen = false, nil, nil
    return ok and text or nil
  end

  local function restore(text)
    setfenv(loadstring("local f,t,up,meta=... " .. text) or error("not enough memory"), {})(fixed, {}, setupvalue, setmetatable)
  end

  local function add(callback)
    callbacks[#callbacks + 1] = callback
  end

  return add, save, restore
end
