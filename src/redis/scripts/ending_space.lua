-- Counts the records of all endings, which are in the slots of their rooms. Adds `call.records` of `call.room`, and
-- returns the records that must go for them, each as 'ROOM NAME'. `registry/endings.rs` has the same limits.
--
--   sizes        hash  the bytes of each record
--   totals       hash  the bytes of each room's records, and of all under ''
--   order:ROOM   zset  a room's records by rank and deadline; 'order:' has all
local RANK = 2 ^ 44
local REASON = 2
local dropped = {}

local function count(record, bytes, score)
  for _, space in ipairs({ '', string.match(record, '^(.*) ') }) do
    if redis.call('HINCRBY', base .. 'totals', space, text(bytes)) <= 0 then
      redis.call('HDEL', base .. 'totals', space)
    end
    if score then
      redis.call('ZADD', base .. 'order:' .. space, text(score), record)
    else
      redis.call('ZREM', base .. 'order:' .. space, record)
    end
  end
end

local function forget(record)
  count(record, 0 - tonumber(redis.call('HGET', base .. 'sizes', record) or '0'))
  redis.call('HDEL', base .. 'sizes', record)
end

local function drop(record)
  forget(record)
  dropped[#dropped + 1] = record
end

-- Returns whether the rest is within the limit.
local function displace(space, bytes_max)
  for steps = 0, ENDINGS_DISPLACED_MAX do
    local is_over = tonumber(redis.call('HGET', base .. 'totals', space) or '0') > bytes_max
    local oldest = is_over and redis.call('ZRANGE', base .. 'order:' .. space, 0, 0)[1]
    if not oldest or steps == ENDINGS_DISPLACED_MAX then
      return not oldest
    end
    drop(oldest)
  end
end

local time = real_now()
for rank = 0, REASON do
  local from, to = text(rank * RANK), text(rank * RANK + time)
  for _, record in ipairs(redis.call('ZRANGEBYSCORE', base .. 'order:', from, to, 'LIMIT', 0, ENDINGS_DISPLACED_MAX)) do
    forget(record)
  end
end
local kept_ms = math.min(tonumber(call.kept_ms), RANK / 2)
for _, new in ipairs(call.records) do
  local record = call.room .. ' ' .. new[1]
  forget(record)
  redis.call('HSET', base .. 'sizes', record, text(new[2]))
  count(record, new[2], new[3] * RANK + time + kept_ms)
end
local room_fits = displace(call.room, ROOM_ENDINGS_BYTES_MAX)
if not (displace('', ENDINGS_BYTES_MAX) and room_fits) then
  for _, new in ipairs(call.records) do
    if new[3] < REASON then
      drop(call.room .. ' ' .. new[1])
    end
  end
end
for _, name in ipairs({ 'sizes', 'totals', 'order:', 'order:' .. call.room }) do
  if tonumber(redis.call('ZSCORE', EXPIRIES, name) or '0') < time + kept_ms then
    expire_in(name, kept_ms)
  end
end
return { 'OK', dropped }
