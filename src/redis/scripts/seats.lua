-- Adds, changes and frees seats; `put_seat` updates all their counts and indexes.
--
--   seats:ID     hash   seat id -> seat
--   seat_rooms   hash   seat id -> room id
--   held         zset   held seats by origin; a member is origin, room number, seat id, room id
--   seated       zset   the other seats by player; a member is the SHA-1 of the player id, seat id, room id
--
-- A seat is stored as text: state (h, j or a), deadline, origin, token hash and player id, separated by `|`. The
-- player id comes last, since it may contain a `|` itself.

local function pack_seat(seat)
  return seat.state .. '|' .. seat.deadline .. '|' .. seat.origin .. '|' .. seat.token .. '|' .. seat.player
end

local function unpack_seat(packed)
  local state, deadline, origin, token, player = string.match(packed, '^(%a)|(%d+)|(%d+)|(%x*)|(.*)$')
  return { state = state, deadline = deadline, origin = origin, token = token, player = player }
end

local function read_seat(room_id, seat_id)
  local packed = redis.call('HGET', base .. 'seats:' .. room_id, seat_id)
  return packed and unpack_seat(packed) or nil
end

-- Origins stay text: they have up to 64 bits, more than a Lua number.
local function held_prefix(origin)
  return string.rep('0', 20 - #origin) .. origin
end

-- How many seats an address holds in this shard. It has two origins, an even and an odd one.
local function held_by(origins)
  local held = 0
  for _, origin in ipairs(origins) do
    local prefix = held_prefix(origin)
    held = held + redis.call('ZLEXCOUNT', base .. 'held', '[' .. prefix, '[' .. prefix .. '\255')
  end
  return held
end

local function held_member(room, seat_id, seat)
  return held_prefix(seat.origin) .. pad(room.number) .. seat_id .. room.id
end

local function is_held_of_origin(seat)
  return seat and seat.state == 'h' and seat.origin ~= '0'
end

local function index_seat(room, seat_id, old, new)
  local due = (new and new.state ~= 'j' or old and old.state ~= 'j') and 's' .. seat_id .. room.id
  if new and new.state ~= 'j' then
    redis.call('ZADD', base .. 'due', new.deadline, due)
  elseif due then
    redis.call('ZREM', base .. 'due', due)
  end
  if is_held_of_origin(old) and not is_held_of_origin(new) then
    redis.call('ZREM', base .. 'held', held_member(room, seat_id, old))
  elseif is_held_of_origin(new) and not is_held_of_origin(old) then
    redis.call('ZADD', base .. 'held', '0', held_member(room, seat_id, new))
  end
  -- Each change adds it again, since old data lacks it.
  if new and new.state ~= 'h' then
    redis.call('ZADD', base .. 'seated', '0', redis.sha1hex(new.player) .. seat_id .. room.id)
  elseif old and old.state ~= 'h' then
    redis.call('ZREM', base .. 'seated', redis.sha1hex(old.player) .. seat_id .. room.id)
  end
  if new and not old then
    redis.call('HSET', base .. 'seat_rooms', seat_id, room.id)
  elseif old and not new then
    redis.call('HDEL', base .. 'seat_rooms', seat_id)
  end
end

-- See `Seat::is_kept`.
local function is_kept(seat)
  return seat and seat.state == 'a' and tonumber(seat.deadline) >= KEPT_MS
end

-- Replaces the stored seat `old` by `new`. Either may be nil.
local function put_seat(room, seat_id, old, new)
  local more_seats = (new and 1 or 0) - (old and 1 or 0)
  local more_players = (new and new.state ~= 'h' and 1 or 0) - (old and old.state ~= 'h' and 1 or 0)
  if new then
    redis.call('HSET', base .. 'seats:' .. room.id, seat_id, pack_seat(new))
  else
    redis.call('HDEL', base .. 'seats:' .. room.id, seat_id)
  end
  index_seat(room, seat_id, old, new)
  local more_kept = (is_kept(new) and 1 or 0) - (is_kept(old) and 1 or 0)
  if more_kept ~= 0 then
    room.kept = text(redis.call('HINCRBY', room_key(room.id), 'kept', more_kept))
  end
  if more_seats ~= 0 or more_players ~= 0 or more_kept ~= 0 then
    count_seats(room, more_seats, more_players)
  end
end

-- Returns the changed seat. Without `token`, it keeps its own.
local function change_seat(room, seat_id, old, state, deadline, token)
  local new = { state = state, deadline = deadline, origin = old.origin, token = token or old.token, player = old.player }
  put_seat(room, seat_id, old, new)
  return new
end

local function player_event(kind, room, seat)
  if has_audience() then
    redis.call('PUBLISH', call.channel, event(kind, room.owner, room.id, '{"playerId":' .. quote(seat.player) .. '}', ROUTED))
  end
end

-- Adds the changes that give a room the `max_players` of its type, as far as its taken seats allow.
local function limit_seats(room, max, changes)
  local is_over = tonumber(room.seats) > tonumber(max)
  changes.max, changes.shrinks_to = is_over and room.seats or max, is_over and max
  return changes
end

-- A release reads too few of the room's fields for `change_room`.
local function shrink(room) -- rare
  local space = space_index(room)
  write_hash(room_key(room.id), room, limit_seats(room, room.shrinks_to, {}))
  if space and not space_index(room) then
    redis.call('ZREM', base .. space, member_of(room))
  end
  count_seats(room, 0, 0)
end

-- Frees a seat. If a player had joined, it has left the room now.
local function free_seat(room, seat_id, seat)
  if seat.state ~= 'h' then
    player_event('player:left', room, seat)
  end
  put_seat(room, seat_id, seat, nil)
  if room.shrinks_to then
    shrink(room)
  end
end

-- All seats of a room, in order of their ids.
local function seats_of(room)
  local entries = redis.call('HGETALL', base .. 'seats:' .. room.id)
  local list = {}
  for i = 1, #entries, 2 do
    list[#list + 1] = { id = entries[i], seat = unpack_seat(entries[i + 1]) }
  end
  table.sort(list, function(a, b) return a.id < b.id end)
  return list
end

-- A room loses its owner: makes its players away for the room's grace time, at least `at_least_ms`. If that is 0,
-- frees their seats.
local function settle_seats(room, at_least_ms)
  local grace = math.max(tonumber(room.grace), at_least_ms)
  for _, entry in ipairs(seats_of(room)) do
    local seat = entry.seat
    local needs_deadline = seat.state == 'j' or is_kept(seat)
    if needs_deadline and grace == 0 then
      free_seat(room, entry.id, seat)
    elseif needs_deadline then
      change_seat(room, entry.id, seat, 'a', text(now + grace))
    end
  end
end

-- Keeps the seats of those who are away for the room's grace time from now on, and at least `at_least_ms`.
local function give_time_to_return(room, at_least_ms) -- rare
  local deadline = text(now + math.max(tonumber(room.grace), at_least_ms))
  for _, entry in ipairs(seats_of(room)) do
    local seat = entry.seat
    if seat.state == 'a' then
      change_seat(room, entry.id, seat, 'a', deadline)
    end
  end
end

-- Keeps the seats of a room that loses its owner. Their grace time starts when the room runs again.
local function keep_seats_for_next_owner(room) -- rare
  -- Owners that never run the room must not keep the seats for ever.
  if not room.f_count then
    give_time_to_return(room, OWNERLESS_SEATS_MS)
  end
  settle_seats(room, OWNERLESS_SEATS_MS)
end

-- The reply to a request for a seat: the seat with its room.
local function grant(room, seat_id, seat, created)
  return { 'OK', created and '1' or '0', seat_id, pack_seat(seat), record(room) }
end
