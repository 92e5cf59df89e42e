--[[ Makes Lua's own library convert numbers as it does on Linux for x86-64, where Redis's replies were recorded.

C leaves three things to the platform. A `long` has 32 bits on Windows. A cast of a number that does not fit gives the
smallest integer on x86-64, and the nearest one on arm64. The NaN of 0/0 is negative on x86-64 and positive on arm64,
and Windows prints it as "-nan(ind)".

Each is found by a probe, and only the functions that it affects are replaced: on Linux for x86-64 none is. The
operators `%` and `..` belong to the interpreter and stay as they are.

The chunk changes the tables `base` and `strings` of sandbox.lua.
With `all` it replaces the functions whatever the probes say, so that tests can compare them with the native ones.
]]

local base, strings, complain, all = ...
local format, gsub, match = string.format, string.gsub, string.match
local rep, sub, upper = string.rep, string.sub, string.upper
local pcall, select, tonumber, tostring, type, unpack = pcall, select, tonumber, tostring, type, unpack
local floor, fmod = math.floor, math.fmod

local HALF, SIGN = 2 ^ 32, 2 ^ 63
local NARROW = format("%d", 2 ^ 40) ~= "1099511627776"
local SATURATES = sub("a", 1, SIGN) ~= ""
local NAN_FLIPPED = sub(tostring(0 / 0), 1, 1) ~= "-"
local NAN_DIFFERS = tostring(0 / 0) ~= "-nan"
--- Numbers from 0 up to this are formatted alike everywhere.
local ORDINARY = 2 ^ 31

local function replace(library, name, needed, fn)
  if needed or all then
    library[name] = fn
  end
end

--- The results of a native function that was called under pcall.
local function results(name, ok, ...)
  if not ok then
    complain((...), name, 1)
  end
  return ...
end

-- ---- 64-bit integers, as their high and low halves

local function negated(high, low)
  if low == 0 then
    return (HALF - high) % HALF, 0
  end
  return HALF - 1 - high, HALF - low
end

local function halves(number, unsigned)
  if unsigned and number >= 2 * SIGN then
    return 0, 0
  elseif not (number > -SIGN and (unsigned or number < SIGN)) then
    return HALF / 2, 0
  end
  local size = floor(number < 0 and -number or number)
  local high, low = floor(size / HALF), fmod(size, HALF)
  if number < 0 then
    return negated(high, low)
  end
  return high, low
end

local function digits_of(high, low, radix)
  local digits = ""
  while high > 0 or low > 0 do
    local rest = high % radix * HALF + low
    local digit = rest % radix
    high, low = floor(high / radix), (rest - digit) / radix
    digits = sub("0123456789abcdef", digit + 1, digit + 1) .. digits
  end
  return digits
end

-- ---- string.format

local RADIX = {d = 10, i = 10, u = 10, o = 8, x = 16, X = 16}
local REAL = {e = true, E = true, f = true, g = true, G = true}

local function sign_of(negative, flags)
  return negative and "-" or match(flags, "%+") or match(flags, " ") or ""
end

local function nan_text(nan, flags)
  return sign_of((sub(tostring(nan), 1, 1) == "-") ~= NAN_FLIPPED, flags) .. "nan"
end

local function integer_text(number, flags, width, precision, letter)
  local signed, prefix = letter == "d" or letter == "i", ""
  local high, low = halves(number, not signed)
  if signed then
    prefix = sign_of(high >= HALF / 2, flags)
    if prefix == "-" then
      high, low = negated(high, low)
    end
  end
  local digits = digits_of(high, low, RADIX[letter])
  if RADIX[letter] == 16 and digits ~= "" and match(flags, "#") then
    prefix = "0x"
  end
  local least = precision == "" and 1 or tonumber(sub(precision, 2)) or 0
  if precision == "" and match(flags, "0") and not match(flags, "%-") then
    least = math.max(least, (tonumber(width) or 0) - #prefix)
  end
  digits = rep("0", least - #digits) .. digits
  if letter == "o" and match(flags, "#") and sub(digits, 1, 1) ~= "0" then
    digits = "0" .. digits
  end
  return letter == "X" and upper(prefix .. digits) or prefix .. digits
end

--- The template and the arguments, with those that the platform would get wrong turned into text.
local function portable(template, ...)
  local arguments, place = {...}, 0
  template = gsub(template, "%%([-+ #0]*)(%d?%d?)(%.?%d?%d?)(.?)", function(flags, width, precision, letter)
    if letter == "%" then
      return
    end
    place = place + 1
    local argument = arguments[place]
    local number = tonumber(argument)
    if not number or #flags > 5 or match(precision, "^%d") then
      return  -- the native function has the error
    elseif RADIX[letter] then
      arguments[place] = integer_text(number, flags, width, precision, letter)
    elseif REAL[letter] and number ~= number then
      local text = nan_text(base.tonumber(argument), flags)
      arguments[place] = letter == upper(letter) and upper(text) or text
    else
      if letter == "c" and not (number > -2 ^ 31 and number < 2 ^ 31) then
        arguments[place] = 0
      elseif argument ~= argument then
        arguments[place] = nan_text(argument, "")
      end
      return
    end
    return "%" .. (match(flags, "%-") or "") .. width .. "s"
  end)
  return template, unpack(arguments, 1, select("#", ...))
end

local function is_ordinary(template, ...)
  local arguments = {...}
  for place = 1, select("#", ...) do
    local number = tonumber(arguments[place])
    if number and not (number >= 0 and number < ORDINARY) then
      return type(template) ~= "string"
    end
  end
  return true
end

replace(strings, "format", NARROW or SATURATES or NAN_DIFFERS, function(...)
  if is_ordinary(...) then
    return (results("format", pcall(format, ...)))
  end
  return (results("format", pcall(format, portable(...))))
end)

-- ---- tostring and tonumber

replace(base, "tostring", NAN_DIFFERS, function(...)
  local value = ...
  if value ~= value then
    return nan_text(value, "")
  elseif value == nil then
    return (results("tostring", pcall(tostring, ...)))
  end
  return (tostring(value))
end)

--- ``strtoul`` with 64 bits, for a text that the native function has accepted.
local function unsigned(text, radix)
  local sign, digits = match(text, radix == 16 and "([-+]?)0[xX](%x+)" or "^$")
  if not digits then
    sign, digits = match(text, "([-+]?)(%w+)")
  end
  local high, low = 0, 0
  for at = 1, #digits do
    low = low * radix + tonumber(sub(digits, at, at), radix)
    high, low = high * radix + floor(low / HALF), low % HALF
    if high >= HALF then
      return 2 * SIGN
    end
  end
  if sign == "-" then
    high, low = negated(high, low)
  end
  return high * HALF + low
end

replace(base, "tonumber", NARROW or NAN_FLIPPED, function(...)
  local value, radix = ...
  local ok, number = pcall(tonumber, ...)
  if not ok then
    complain(number, "tonumber", 0)
  elseif number and radix and floor(radix) ~= 10 then
    return unsigned(value, floor(radix))
  elseif NAN_FLIPPED and number ~= number and type(value) == "string" then
    return -number
  end
  return number
end)

-- ---- positions in a string

local function position(value)
  local number = tonumber(value)
  return number and number >= SIGN and -SIGN or value
end

for _, name in ipairs({"sub", "byte"}) do
  local native = string[name]
  replace(strings, name, SATURATES, function(...)
    local text, first, last = ...
    if type(text) == "string" and type(first) == "number" and first < SIGN then
      if last == nil or type(last) == "number" and last < SIGN and name == "sub" then
        return native(text, first, last)
      end
    elseif first == nil and last == nil then
      return results(name, pcall(native, ...))
    end
    return results(name, pcall(native, text, position(first), position(last)))
  end)
end
