-- Moves named rooms between shards after the shard count was raised. `growth/mod.rs` describes the rules.
--
--   growth    hash    count       callers with a lower shard count may not create named rooms here
--                     departure   the number of the one departure that is not delivered yet; with id, to, record, snapshot
--                     from:SHARD  the number of the last departure that has arrived from that shard
--                     waits       counts the waits for replicas: see `replication.lua`
--
-- Until a departure is delivered, `room:ID` has only the field `leaving`, so the id stays taken.

-- How many rooms of each index one call lists: heartbeats wait while it runs.
local LISTED_CHUNK = 200

local function growth(command, ...)
  return redis.call(command, base .. 'growth', ...)
end

local function raise_fence()
  local count = tonumber(growth('HGET', 'count') or '0')
  if count < call.shard_count then
    growth('HSET', 'count', text(call.shard_count))
  end
  return math.max(count, call.shard_count)
end

local function pending_departure()
  local fields = growth('HMGET', 'departure', 'id', 'to', 'record', 'snapshot')
  return unpack(fields[1] and fields or { '' })
end

local function whereabouts()
  local id, leaving = unpack(redis.call('HMGET', room_key(call.id), 'id', 'leaving'))
  return id and 'here' or leaving and 'leaving' or 'absent'
end

local function find()
  return { 'OK', text(raise_fence()), whereabouts() }
end

local function created()
  return { 'OK', redis.call('HGET', room_key(call.id), 'created') or '' }
end

local function departure()
  return { 'OK', pending_departure() }
end

local function fence()
  raise_fence()
  return { 'OK', pending_departure() }
end

-- The next value of `after` (empty at the end), and the ids of the rooms up to that number. One call reads both indexes,
-- so that no room is missed because it wakes or falls asleep.
local function list()
  local indexes, from, last, ids = { base .. 'rooms', base .. 'asleep' }, '(' .. call.after, nil, {}
  for _, index in ipairs(indexes) do
    local member = redis.call('ZRANGEBYSCORE', index, from, last or '+inf', 'LIMIT', LISTED_CHUNK - 1, 1)[1]
    last = member and string.sub(member, 1, 16) or last
  end
  for _, index in ipairs(indexes) do
    for _, member in ipairs(redis.call('ZRANGEBYSCORE', index, from, last or '+inf')) do
      ids[#ids + 1] = id_of(member)
    end
  end
  return { 'OK', last or '', ids }
end

-- Removes a room that has moved on, but that a failover has brought back. Sends no event, since the real room goes on.
local function remove_copy(room)
  for _, entry in ipairs(seats_of(room)) do
    put_seat(room, entry.id, entry.seat, nil)
  end
  remove_room(room)
end

-- Turns a parked room without seats into a departure. Replies where the room is, or 'busy' if another one must be
-- delivered first, or 'conflict' if its new home has another room with its id.
local function depart()
  local room = raise_fence() == call.shard_count and read_room(call.id)
  local snapshot = room and room.state == 'parked' and tonumber(room.seats) == 0
    and redis.call('GET', base .. 'snap:' .. call.id)
  if room and call.created_there ~= '' and call.created_there ~= room.created then
    return { 'OK', 'conflict', '' }
  elseif snapshot and growth('HEXISTS', 'departure') == 1 then
    return { 'OK', 'busy', pending_departure() }
  elseif snapshot then
    local json = cjson.encode(read_hash(room_key(call.id)))
    growth('HSET', 'departure', text(stamp()), 'id', call.id, 'to', call.to, 'record', json, 'snapshot', snapshot)
    remove_room(room)
    redis.call('ZREM', base .. 'unused', call.id)
    redis.call('HSET', room_key(call.id), 'leaving', '1')
  elseif room and call.created_there == room.created then
    -- The copy would never fall asleep, because its owner's calls go to the new home.
    remove_copy(room)
  end
  return { 'OK', whereabouts(), pending_departure() }
end

-- Lists are paged by room number, so no two rooms of a shard may share one.
local function free_number(number)
  while redis.call('ZCOUNT', base .. 'rooms', number, number) + redis.call('ZCOUNT', base .. 'asleep', number, number) > 0 do
    number = text(tonumber(number) + 1)
  end
  return number
end

-- `attachment` is the snapshot. A room that is here already stays as it is: its former shard has lost the move in a failover.
local function arrive()
  if at_most(call.departure, growth('HGET', 'from:' .. call.from) or '0') then
    return { 'OK' }
  end
  local room = cjson.decode(call.record)
  if redis.call('EXISTS', room_key(room.id)) == 0 then
    room.number = free_number(room.number)
    advance_clock(math.max(tonumber(call.departure), tonumber(room.number)))
    redis.call('SET', base .. 'snap:' .. room.id, attachment)
    insert_room(room)
  elseif redis.call('HGET', room_key(room.id), 'created') ~= room.created then
    reject('RoomExists', quote(room.id))
  end
  growth('HSET', 'from:' .. call.from, call.departure)
  return { 'OK' }
end

local function delivered()
  local departure, room_id = unpack(growth('HMGET', 'departure', 'id'))
  if departure == call.departure then
    redis.call('HDEL', room_key(room_id), 'leaving')
    growth('HDEL', 'departure', 'id', 'to', 'record', 'snapshot')
  end
  return { 'OK' }
end

local function sleep_rule()
  return { 'OK', redis.call('HGETALL', base .. 'sleep_rule') }
end

-- Takes another shard's sleep rule, unless the servers have declared one here.
local function inherit()
  if #call.rule > 0 and redis.call('EXISTS', base .. 'sleep_rule') == 0 then
    redis.call('HSET', base .. 'sleep_rule', unpack(call.rule))
  end
  return { 'OK' }
end
