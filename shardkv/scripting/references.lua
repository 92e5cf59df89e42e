-- Preallocates the registry slots that tables and functions use while Python holds them. Taking a slot then needs no
-- memory, which a script may have used up.
--
-- Lua 5.1's luaL_ref keeps the free slots in a list: slot 0 has the number of the first one, each free slot has the
-- number of the next, and 0 or nil ends the list.

local count = ...
local registry = debug.getregistry()
local last_used = math.max(table.maxn(registry), registry[0] or 0)

for slot = last_used + 1, last_used + count do
  registry[slot], registry[0] = registry[0] or 0, slot
end
