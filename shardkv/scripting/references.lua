-- Preallocates the registry slots that tables and functions use while Python holds them. Taking a slot then needs no
-- memory, which a script may have used up.
--
-- Lua 5.1's luaL_ref keeps the free slots in a list: slot 0 has the number of the first one, each free slot has the
-- number of the next, and 0 or nil ends the list.

local wanted = ...
local registry = debug.getregistry()
local last_used = math.max(table.maxn(registry), registry[0] or 0)

registry[last_used + 1] = registry[0] or 0
for slot = last_used + 2, last_used + wanted do
  registry[slot] = slot - 1
end
last_used = last_used + wanted
registry[0] = last_used

--- Make sure that `wanted` slots are free again.
return function()
  local free, slot = 0, registry[0] or 0
  while slot ~= 0 and free < wanted do
    free, slot = free + 1, registry[slot] or 0
  end
  while free < wanted do
    last_used = last_used + 1
    if registry[last_used] == nil then
      registry[last_used] = registry[0] or 0
      registry[0], free = last_used, free + 1
    end
  end
end
