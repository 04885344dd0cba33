-- Rooms and their indexes. A room's fields are changed only by `change_room` and `count_seats`, which update all indexes;
-- `place_of` says in which indexes a room belongs.
--
--   room:ID           hash    the record
--   rooms             zset    all rooms that are awake, by number, oldest first
--   asleep            zset    the others, by number
--   asleep_since      zset    the same, by the time when they fell asleep
--   wakes             zset    those of them that have a timer, by its time
--   of:REG            zset    the rooms that a registration (SERVER@EPOCH) owns
--   open, open:REG    zset    those of them that take players
--   space             zset    unlocked rooms with an owner and a free seat, by number: see `space.lua`
--   locked_space      zset    the same for locked rooms
--   orphaned, parked  zset    rooms without an owner, by the time when they became so
--   failed            zset    rooms that several servers could not restore
--   retries           zset    failed rooms, by the time of their retry
--   lost              zset    orphaned rooms that cannot be restored: they have no snapshot
--   offered:REG       zset    rooms of other servers that are offered to this registration
--   due               zset    r<room> and s<seat><room> by their deadlines
--   unused            zset    ids with a name key, by the time when their room ended; still reserved for this shard
--   ended             hash    the end marks: see `recovery.lua`
--   ending:ID         string  for a few seconds, the mark of a room that had seats at its end: see `registry/endings.rs`
--   count:REG         hash    seats and players in the rooms of a registration
--   totals            hash    players in all rooms
--
-- In these indexes, except `due`, a room's member is its number in 16 digits, then its id.

-- The fields that a room takes over from the settings of its type.
local SPEC = { 'max', 'grace', 'meta' }

local function room_key(room_id)
  return base .. 'room:' .. room_id
end

-- Rooms by id, once an operation has called `cache_rooms`. Such an operation must not remove rooms.
local cached_rooms

local function cache_rooms()
  cached_rooms = cached_rooms or {}
end

-- A room that is leaving for another shard counts as missing: see `growth.lua`.
local function read_room(room_id)
  local room = cached_rooms and cached_rooms[room_id] or read_hash(room_key(room_id))
  if cached_rooms then
    cached_rooms[room_id] = room
  end
  return room and room.id and room
end

local function member_of(room)
  return pad(room.number) .. room.id
end

local function id_of(member)
  return string.sub(member, 17)
end

local function is_offered(room)
  return room.mig_stage ~= nil and room.mig_stage ~= 'claimed'
end

local function has_space(room)
  return tonumber(room.seats) < tonumber(room.max)
end

-- Which of `space` and `locked_space` has the room, if any.
local function space_index(room)
  return room.owner and has_space(room) and (room.locked == '1' and 'locked_space' or 'space') or nil
end

-- Whether all seats are kept for absent players. A server of 0.2.0 does not lower `kept`, so that is only a hint.
local function is_deserted(room)
  if not room.kept or room.seats == '0' or tonumber(room.kept) < tonumber(room.seats) then
    return false
  end
  for _, packed in ipairs(redis.call('HVALS', base .. 'seats:' .. room.id)) do
    if tonumber(string.match(packed, '^a|(%d+)') or '0') < KEPT_MS then
      return false
    end
  end
  return true
end

-- Whether a room that has an owner is offered to players.
local function is_open(room)
  local copy = room.locked ~= '1' and has_space(room) and not is_deserted(room) and server_status(room.owner)
  return copy and copy.status == 'online' and copy.epoch == room.reg
end

-- Whether the owner's registration has ended, though the room is not swept yet.
local function is_gone(room)
  local copy = server_status(room.owner)
  return copy.status == 'offline' or copy.epoch ~= room.reg
end

-- When a sleeping room wakes, and how long it is kept, each 0 for never; nil for another room.
local function sleep_of(room)
  if room.state == 'parked' and not room.f_count then
    local wakes_at, ttl = string.match(room.options, SLEEP_NOTE_PATTERN)
    return wakes_at and { wakes_at = tonumber(wakes_at), ttl = tonumber(ttl) }
  end
end

-- Whether a room is open, closed, orphaned, parked, asleep, failed or lost. It depends only on the room and its owner's status.
local function standing_of(room)
  if not room.owner and tonumber(room.f_count or '0') >= ATTEMPTS_MAX then
    return 'failed'
  end
  if room.state == 'orphaned' then
    return (room.lived == '1' and not room.snap) and 'lost' or 'orphaned'
  elseif room.state == 'parked' then
    return sleep_of(room) and 'asleep' or 'parked'
  end
  return is_open(room) and 'open' or 'closed'
end

local function deadline_of(room)
  if is_offered(room) then
    return tonumber(room.mig_deadline)
  elseif room.state == 'orphaned' then
    return tonumber(room.since) + ORPHAN_MS
  elseif room.state == 'parked' and room.f_count then
    -- A room that could not be restored is kept until somebody can.
    return nil
  elseif room.state == 'parked' then
    local sleep = sleep_of(room)
    local ttl = sleep and sleep.ttl or tonumber(room.snap_ttl or '0')
    return ttl > 0 and tonumber(room.since) + ttl or nil
  end
  local ttl = tonumber(room.ttl)
  return ttl > 0 and tonumber(room.updated) + ttl or nil
end

-- When a room is retried, if it is parked with a failure.
local function retry_time(room)
  if room.state == 'parked' and room.retry_pause and tonumber(room.f_count or '0') > 0 then
    local pause = tonumber(room.retry_pause)
    return tonumber(room.since) + pause + math.floor(pause * (tonumber(room.created) % 1000 * 617 % 1000) / 2000)
  end
end

-- The indexes in which a room belongs, each with its score as text. Uses the `standing` that is stored in the room.
local function place_of(room)
  local place, number, standing = { rooms = room.number }, room.number, room.standing
  if room.owner then
    local reg, space = registration(room.owner, room.reg), space_index(room)
    place['of:' .. reg] = number
    if space then
      place[space] = number
    end
    if standing == 'open' then
      place['open'] = number
      place['open:' .. reg] = number
    end
  elseif standing == 'asleep' then
    local wakes_at = sleep_of(room).wakes_at
    place = { asleep = number, asleep_since = room.since, wakes = wakes_at > 0 and text(wakes_at) or nil }
  else
    local retry_at = retry_time(room)
    place[standing], place.retries = room.since, retry_at and text(retry_at)
  end
  if is_offered(room) then
    place['offered:' .. registration(room.mig_to, room.mig_reg)] = number
  end
  return place
end

-- The indexes `of:REG` and `offered:REG` are part of a registration's load.
local function note_load(index)
  local reg = string.match(index, '^of%l*:(.*)')
  if reg then
    change_load(reg, 0, 0)
  end
end

local function move(room, before, after)
  local member = member_of(room)
  for index in pairs(before) do
    if not after[index] then
      redis.call('ZREM', base .. index, member)
      note_load(index)
    end
  end
  for index, score in pairs(after) do
    if before[index] ~= score then
      redis.call('ZADD', base .. index, score, member)
      note_load(index)
    end
  end
end

-- What a room adds to the counts of its owner.
local function counts_of(room)
  if not room.owner then
    return nil, 0, 0
  end
  return registration(room.owner, room.reg), tonumber(room.seats), tonumber(room.players)
end

local function recount(old_reg, old_seats, old_players, reg, seats, players)
  if old_reg == reg and old_seats == seats and old_players == players then
    return
  end
  if old_reg then
    change_load(old_reg, -old_seats, -old_players)
  end
  if reg then
    change_load(reg, seats, players)
  end
end

-- Changes fields of a room, and updates its indexes, counts and deadline.
local function change_room(room, changes)
  note_parties(room)
  local before, due_before, listed_reg, listed_meta = place_of(room), deadline_of(room), listing_of(room)
  local old_reg, old_seats, old_players = counts_of(room)
  write_hash(room_key(room.id), room, changes)
  local standing = standing_of(room)
  if standing ~= room.standing then
    room.standing = standing
    redis.call('HSET', room_key(room.id), 'standing', standing)
  end
  move(room, before, place_of(room))
  index_attributes(member_of(room), listed_reg, listed_meta, listing_of(room))
  recount(old_reg, old_seats, old_players, counts_of(room))
  local due = deadline_of(room)
  if due and due ~= due_before then
    redis.call('ZADD', base .. 'due', text(due), 'r' .. room.id)
  elseif due_before and not due then
    redis.call('ZREM', base .. 'due', 'r' .. room.id)
  end
end

-- Adds to a room's numbers of seats and players. That can only open or close it, so most of `change_room` is not needed.
local function count_seats(room, seats, players)
  local before, reg = room.standing, room.owner and registration(room.owner, room.reg)
  local space_before = space_index(room)
  room.seats, room.players = text(room.seats + seats), text(room.players + players)
  local space = space_index(room)
  if space and not space_before then
    redis.call('ZADD', base .. space, room.number, member_of(room))
  elseif space_before and not space then
    redis.call('ZREM', base .. space_before, member_of(room))
  end
  if reg then
    room.standing = is_open(room) and 'open' or 'closed'
    change_load(reg, seats, players)
  end
  added_players, conclude = added_players + players, write_loads
  if room.standing == before then
    return redis.call('HSET', room_key(room.id), 'seats', room.seats, 'players', room.players)
  end
  redis.call('HSET', room_key(room.id), 'seats', room.seats, 'players', room.players, 'standing', room.standing)
  local member = member_of(room)
  if room.standing == 'open' then
    redis.call('ZADD', base .. 'open', room.number, member)
    redis.call('ZADD', base .. 'open:' .. reg, room.number, member)
    add_attributes(member, reg, room.meta)
  else
    redis.call('ZREM', base .. 'open', member)
    redis.call('ZREM', base .. 'open:' .. reg, member)
    remove_attributes(member, reg, room.meta)
  end
end

-- Updates a room's indexes after its owner's status has changed.
local function relist(room) -- rare
  if standing_of(room) ~= room.standing then
    change_room(room, {})
  end
end

-- Adds a new room. The caller has set all fields but `standing`.
local function insert_room(room)
  room.standing = standing_of(room)
  redis.call('HSET', room_key(room.id), unpack(flat(room)))
  move(room, {}, place_of(room))
  index_attributes(member_of(room), nil, nil, listing_of(room))
  local due = deadline_of(room)
  if due then
    redis.call('ZADD', base .. 'due', text(due), 'r' .. room.id)
  end
end

-- Has the name key of a room id freed later, unless a room has the id by then.
local function note_unused(room_id)
  if not string.find(room_id, '.#%d+%-[%da-z]+$') then
    redis.call('ZADD', base .. 'unused', now_text, room_id)
  end
end

-- The field of `ended` that covers a room: one of 4,096.
local function end_mark_of(room_id)
  return string.sub(redis.sha1hex(room_id), 1, 3)
end

-- Removes a room whose seats are freed already.
local function remove_room(room)
  move(room, place_of(room), {})
  index_attributes(member_of(room), listing_of(room))
  redis.call('ZREM', base .. 'due', 'r' .. room.id)
  redis.call('DEL', room_key(room.id), base .. 'seats:' .. room.id, base .. 'snap:' .. room.id)
  note_unused(room.id)
end

-- How many rooms one call adds to an index that is rebuilt: heartbeats wait while it runs.
local INDEXED_CHUNK = 250

-- Does one step of rebuilding the index of attributes, if it needs that.
local function repair_attributes()
  if is_index_complete() then
    return
  end
  local clock, after = unpack(redis.call('MGET', base .. 'clock', base .. 'indexing'))
  if not (is_marked(clock) and after) then
    after = '0'
    redis.call('DEL', ATTRIBUTES, base .. 'indexing')
    set_shard_clock(clock or '', text(tonumber(clock or '0')), '00')
  end
  local members = redis.call('ZRANGEBYSCORE', base .. 'open', '(' .. after, '+inf', 'LIMIT', 0, INDEXED_CHUNK)
  for _, member in ipairs(members) do
    local room = read_room(id_of(member))
    if room then
      index_attributes(member, nil, nil, listing_of(room))
    else
      redis.call('ZREM', base .. 'open', member)
    end
  end
  if #members == INDEXED_CHUNK then
    set_for('indexing', string.sub(members[#members], 1, 16), 60000)
  else
    redis.call('DEL', base .. 'indexing')
  end
end

local function room_event(kind, room, payload)
  announce(kind, room.owner, room, payload)
end

-- A room as part of a reply.
local record = cjson.encode

-- Refuses a call unless the room exists, has an owner, and has this epoch.
local function check_owned(room_id, room, epoch)
  if not room then
    reject('RoomUnknown', quote(room_id))
  elseif not room.owner then
    refuse('FENCED', '0')
  elseif room.epoch ~= epoch then
    refuse('FENCED', room.epoch)
  end
  return room
end

local function owned_room(room_id, epoch)
  return check_owned(room_id, read_room(room_id), epoch)
end
