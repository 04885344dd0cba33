-- Deletes and stores records that expire: one room's endings (`registry/endings.rs`), or one player's notes
-- (`player_seats.rs`). `attachment` has their bytes, one after the other.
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
