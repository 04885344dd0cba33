-- Deletes and stores records of one room's endings. `attachment` has their bytes, one after the other. See
-- `registry/endings.rs`.
for _, name in ipairs(call.dropped) do
  redis.call('DEL', base .. name)
  redis.call('ZREM', EXPIRIES, name)
end
local at = 1
for _, record in ipairs(call.records) do
  local name, length = record[1], record[2]
  set_for(name, string.sub(attachment, at, at + length - 1), tonumber(call.kept_ms))
  at = at + length
end
return { 'OK' }
