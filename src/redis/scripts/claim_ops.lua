-- Offers rooms to servers, and lets servers claim offered rooms and rooms without an owner.

local function check_offer(room)
  if room.state ~= 'live' then
    invalid('room ' .. room.id .. ' is not live yet: wait until it is')
  elseif not room.snap then
    reject('SnapshotMissing', quote(room.id))
  elseif room.snap ~= call.version then
    local about = '{"room_id":' .. quote(room.id) .. ',"offered":' .. call.version .. ',"kept":' .. room.snap .. '}'
    reject('SnapshotOutdated', about)
  elseif room.owner == call.target then
    invalid('server ' .. call.target .. ' has the room already: offer it to another one')
  end
end

-- Checks that the target may have the room, and gives the stage of the offer. The server that the room was claimed
-- from may take it back even if it is draining or full.
local function offer_stage(room, target)
  if not target.epoch then
    refuse('STALE', call.target)
  elseif target.status == 'offline' then
    reject('ServerUnknown', quote(call.target))
  end
  local stage = room.mig_stage
  if (stage == 'claimed' and room.mig_from == call.target) or (stage == 'returned' and room.mig_to == call.target) then
    return 'returned'
  end
  if target.status ~= 'online' then
    reject('ServerDraining', quote(call.target))
  elseif target.serves ~= '1' then
    reject('TypeNotServed', '{"server_id":' .. quote(call.target) .. ',"room_type":' .. quote(room.type) .. '}')
  end
  local has_place = is_offered(room) and room.mig_to == call.target
  if not has_place and rooms_left(call.target, target) <= 0 then
    reject('ServerFull', quote(call.target))
  end
  return 'offered'
end

local function offer()
  local room = owned_room(call.room, call.epoch)
  check_offer(room)
  local target = server_copy(call.target)
  local stage = offer_stage(room, target)
  change_room(room, {
    mig_from = room.owner, mig_to = call.target, mig_reg = target.epoch, mig_stage = stage,
    mig_version = call.version, mig_deadline = text(now + call.ttl_ms),
  })
  room_event('room:updated', room, '{"offeredTo":' .. quote(call.target) .. '}')
  return { 'OK' }
end

local function claim()
  local room = read_room(call.room)
  if not room then
    reject('RoomUnknown', quote(call.room))
  end
  local own = room.owner == call.caller
  -- An offered room is counted in the claimant's capacity already.
  local offered = is_offered(room) and room.mig_to == call.caller
  local claimant = (own or offered) and present(call.caller, call.epoch)
    or present_with_capacity(call.caller, call.epoch)
  if room.epoch ~= call.room_epoch or (room.owner and not own and not offered) then
    reject('RoomOwned', quote(call.room))
  end
  if not own and not offered and not may_try(room, claimant) then
    reject('RoomFailed', '{"room_id":' .. quote(room.id) .. ',"reason":' .. quote(room.f_reason) .. '}')
  end
  if offered then
    settle_seats(room, MOVE_GRACE_MS)
  end
  take_over(room, call.caller, claimant)
  return { 'OK', record(room) }
end

-- The first rooms of an index that the claimant may try to run, each with its score. A room is read as a whole only if
-- it has failed before.
local function waiting(index, claimant, limit)
  local allowed, first, page = {}, 0, limit
  repeat
    local entries = redis.call('ZRANGE', base .. index, first, first + page - 1, 'WITHSCORES')
    for i = 1, #entries, 2 do
      local room_id = id_of(entries[i])
      local failed = redis.call('HEXISTS', room_key(room_id), 'f_count') == 1
      if not failed or may_try(read_room(room_id), claimant) then
        allowed[#allowed + 1], allowed[#allowed + 2] = entries[i], entries[i + 1]
      end
      if #allowed == 2 * limit then
        return allowed
      end
    end
    local is_last = first > 0 or #entries < 2 * page
    first, page = limit, PASSED_OVER_MAX
  until is_last
  return allowed
end

-- Lists the rooms without an owner, oldest first, and disposes of those that cannot be restored. A draining server
-- gets an empty list. The last value says whether `claim_due` has work.
local function ownerless()
  local claimant = present(call.caller, call.epoch)
  for _, member in ipairs(redis.call('ZRANGE', base .. 'lost', 0, 499)) do
    dispose(read_room(id_of(member)), 'its server was lost and it has no snapshot')
  end
  if claimant.status ~= 'online' then
    return { 'OK', text(now), {}, {}, {}, '0', '0' }
  end
  redis.call('SADD', base .. 'claimants', call.caller)
  local count = redis.call('ZCARD', base .. 'orphaned') + redis.call('ZCARD', base .. 'parked')
  local orphaned, parked = waiting('orphaned', claimant, call.listed), waiting('parked', claimant, call.listed)
  local failed = waiting('failed', claimant, call.listed)
  for i = 1, #failed, 2 do
    -- The registry orders these by the newest release that has failed, not by time.
    failed[i + 1] = redis.call('HGET', room_key(id_of(failed[i])), 'f_release') or '0'
  end
  return { 'OK', text(now), orphaned, parked, failed, text(count), has_due_rooms() and '1' or '0' }
end

-- Claims those of the rooms that still have no owner, as far as the claimant's capacity allows.
local function claim_rooms(room_ids)
  local claimant = present(call.caller, call.epoch)
  local left, taken = 0, {}
  if claimant.status == 'online' and #room_ids > 0 then
    left = rooms_left(call.caller, claimant)
  end
  for _, room_id in ipairs(room_ids) do
    local room = left > 0 and read_room(room_id)
    if room and not room.owner and room.standing ~= 'lost' and may_try(room, claimant) then
      take_over(room, call.caller, claimant)
      taken[#taken + 1] = record(room)
      left = left - 1
    end
  end
  return { 'OK', taken }
end

local function claim_these()
  return claim_rooms(call.rooms)
end

-- Claims sleeping rooms with a timer that is due, the earliest first.
local function claim_due()
  local room_ids = {}
  for _, member in ipairs(redis.call('ZRANGEBYSCORE', base .. 'wakes', '-inf', text(now), 'LIMIT', 0, call.limit)) do
    local room = read_room(id_of(member))
    if room and place_of(room).wakes then
      room_ids[#room_ids + 1] = room.id
    else
      -- Old data has entries of rooms that were woken or removed.
      redis.call('ZREM', base .. 'wakes', member)
    end
  end
  return claim_rooms(room_ids)
end

-- The most rooms that one claim takes in a large fleet: heartbeats wait while it runs.
local SHARE_MAX = 16

-- A server's share in a large fleet, from this shard's counts alone. Only a few servers are asked, so each may exceed the
-- average by a part of the waiting rooms. Others may be full, so the level rises with the oldest room's waiting time.
local function share_of(claimant, index, since)
  local claimants = math.max(redis.call('SCARD', base .. 'claimants'), 1)
  local average = math.ceil(redis.call('ZCARD', base .. 'rooms') / claimants)
  local part = math.min(math.ceil(redis.call('ZCARD', base .. index) / 4), SHARE_MAX)
  local level = average * (1 + math.floor(math.max(now - since, 0) / SHARE_MS)) + part
  return math.min(level - redis.call('ZCARD', base .. 'of:' .. registration(call.caller, claimant.epoch)), SHARE_MAX)
end

-- Chooses and claims in one step, so that servers which claim at the same time get different rooms.
local function claim_share()
  local claimant, room_ids = present(call.caller, call.epoch), {}
  for _, index in ipairs({ 'orphaned', 'parked', 'failed' }) do
    local since = waiting(index, claimant, 1)[2]
    local wanted = since and math.min(share_of(claimant, index, tonumber(since)), call.limit) - #room_ids or 0
    local entries = wanted > 0 and waiting(index, claimant, wanted) or {}
    for i = 1, #entries, 2 do
      room_ids[#room_ids + 1] = id_of(entries[i])
    end
  end
  local reply = claim_rooms(room_ids)
  pass_claims_on(#reply[2])
  return reply
end
