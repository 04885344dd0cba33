-- Confirms and releases seats, for the owners of their rooms.

local function confirm()
  cache_rooms()
  local room = owned_room(call.room, call.epoch)
  local seat = read_seat(room.id, call.seat)
  if not seat then
    reject('SeatUnknown', quote(call.room))
  end
  if seat.state ~= 'h' and seat.token ~= call.token then
    reject('TokenMismatch', quote(call.room))
  end
  if seat.state ~= 'j' then
    local arrived = seat.state == 'h'
    seat = change_seat(room, call.seat, seat, 'j', '0', call.token)
    if arrived then
      player_event('player:joined', room, seat)
    end
  end
  return grant(room, call.seat, seat, false)
end

-- Replies with the seat as it was.
local function replace_token()
  cache_rooms()
  local room = owned_room(call.room, call.epoch)
  local seat = read_seat(room.id, call.seat)
  if not seat or seat.state == 'h' then
    reject('SeatUnknown', quote(call.room))
  end
  change_seat(room, call.seat, seat, 'j', '0', call.token)
  return grant(room, call.seat, seat, false)
end

-- Rooms by id, with only the fields that a release needs. A missing field is false.
local seatings = {}

local function read_seating(room_id)
  local values = redis.call(
    'HMGET', room_key(room_id), 'owner', 'reg', 'number', 'seats', 'players', 'max', 'locked', 'standing', 'meta', 'shrinks_to',
    'kept'
  )
  seatings[room_id] = {
    id = room_id, owner = values[1], reg = values[2], number = values[3], seats = values[4], players = values[5],
    max = values[6], locked = values[7], standing = values[8], meta = values[9], shrinks_to = values[10], kept = values[11],
  }
  return seatings[room_id]
end

-- Skips seats of rooms that are gone or have another owner.
local function release_one(release)
  local room = seatings[release.room] or read_seating(release.room)
  if room.owner ~= call.caller then
    return
  end
  local seat = read_seat(room.id, release.seat)
  if seat and release.away == '0' then
    free_seat(room, release.seat, seat)
  elseif seat and seat.state == 'j' then
    change_seat(room, release.seat, seat, 'a', text(now + tonumber(release.away)))
  end
end

local function release()
  check_present(call.caller, call.epoch)
  for _, one in ipairs(call.releases) do
    release_one(one)
  end
  return { 'OK' }
end

-- The room in which a seat is, for callers that must look in several shards.
local function find_seat()
  return { 'OK', redis.call('HGET', base .. 'seat_rooms', call.seat) or '' }
end

local function count_held()
  return { 'OK', text(held_by(call.address)) }
end
