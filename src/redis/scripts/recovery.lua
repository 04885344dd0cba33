-- Stores a room again that Redis has lost. `recovery/mod.rs` describes the rules.
--
-- The hash `ended` tells a lost room from one that has ended. Each disposal writes the shard's clock to the *end mark*
-- of its room. Rooms share these fields, so they can last for ever. The field `any` covers all rooms: it has the clock
-- of the last call of an earlier release, which may have ended a room without a mark.

-- False proves that the room has not ended here: the clock never falls, and is past the creation of each of its rooms.
local function may_have_ended()
  -- This updates `any`.
  stamp()
  local own, any = unpack(redis.call('HMGET', base .. 'ended', end_mark_of(call.id), 'any'))
  return math.max(tonumber(own or '-1'), tonumber(any or '-1')) >= tonumber(call.created) * 1000
end

-- A text that changes with each claim, save, update or end of the room.
local function revision_of(room)
  if not room then
    return may_have_ended() and 'ended' or 'missing'
  end
  return table.concat({ room.epoch, room.state, room.updated, room.snap_by or '' }, ' ')
end

local function remains()
  local room = read_room(call.id)
  return { 'OK', record(room or {}), revision_of(room), may_have_ended() and '1' or '0' }
end

-- Replaces a room's seats by `call.seats`. One without a token stays as it is stored, if at all.
local function recover_seats(room)
  local is_taken = {}
  for _, seat in ipairs(call.seats) do
    is_taken[seat.id] = true
    if seat.token ~= '' then
      local new = { state = 'j', deadline = '0', origin = '0', token = seat.token, player = seat.player }
      put_seat(room, seat.id, read_seat(room.id, seat.id), new)
    end
  end
  for _, entry in ipairs(seats_of(room)) do
    if not is_taken[entry.id] then
      free_seat(room, entry.id, entry.seat)
    end
  end
  keep_seats_for_next_owner(room)
end

-- Parks the room with the snapshot in `attachment`, unless it has changed since the caller read its remains.
local function recover()
  note_unused(call.id)
  local room = read_room(call.id)
  if revision_of(room) ~= call.revision then
    return { 'OK', '0' }
  elseif not room then
    check_shard_count()
  end
  advance_clock(tonumber(call.epoch))
  redis.call('SET', base .. 'snap:' .. call.id, attachment)
  call.state, call.options = 'parked', ''
  room = room or make_room(nil, { address = '' }, call)
  recover_seats(room)
  leave_owner(room, 'parked', no_failure(limit_seats(room, call.max, {
    epoch = call.epoch, created = call.created, lived = '1', options = '', locked = call.locked, meta = call.meta,
    own_max = call.own_max and '1', retry_pause = false, retried_at = false,
    snap = call.version, snap_ttl = call.ttl_ms, snap_by = call.once, ttl_by = call.once,
  })))
  -- The record's last owner did not run this epoch.
  change_room(room, { last = false })
  announce('room:updated', nil, room, '{}')
  return { 'OK', '1' }
end
