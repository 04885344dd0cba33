-- Creates and disposes of rooms, changes their owners, and handles deadlines.

-- How many passed deadlines one script handles at most; the rest waits for the next call.
local EXPIRED_MAX = 500

-- Keeps an entry until an adapter has forwarded it to the services' backlog: see `backlog.rs`.
local function add_to_outbox(entry)
  redis.call('ZADD', base .. 'outbox', now_text, entry)
  return entry
end

-- `announcer` defaults to `announce`. Returns the entry of the outbox that reports the end, if any.
local function dispose(room, reason, announcer)
  for _, entry in ipairs(seats_of(room)) do
    free_seat(room, entry.id, entry.seat)
  end
  remove_room(room)
  redis.call('HSET', base .. 'ended', end_mark_of(room.id), text(stamp()))
  local owner = room.owner or room.last
  announcer = announcer or announce
  announcer('room:disposed', owner, room, reason_payload(owner, reason))
  if call.end_service and room.lived == '1' then
    return add_to_outbox(cjson.encode({ ended = { service = call.end_service, room = room, reason = reason, at = now } }))
  end
end

local function no_migration(changes)
  changes.mig_stage, changes.mig_from, changes.mig_to = false, false, false
  changes.mig_reg, changes.mig_version, changes.mig_deadline = false, false, false
  return changes
end

-- Makes a room orphaned or parked. Its epoch stays, since the next claim is compared with it.
local function leave_owner(room, state, changes)
  changes = changes or {}
  if room.mig_stage then
    no_migration(changes)
  end
  changes.last = room.owner or room.last
  changes.owner, changes.reg, changes.address = false, false, ''
  changes.state, changes.updated, changes.since = state, now_text, now_text
  change_room(room, changes)
end

local function orphan(room)
  keep_seats_for_next_owner(room)
  leave_owner(room, after_lost_owner(room))
end

local function withdraw_offer(room)
  change_room(room, no_migration({}))
  room_event('room:updated', room, '{}')
end

-- Whether a server may try to restore a room: once for each registration, and after ATTEMPTS_MAX attempts only as a newer
-- release.
local function may_try(room, copy)
  if not room.f_count or tonumber(copy.release or '0') > tonumber(room.f_release) then
    return true
  end
  local has_tried = string.find(room.f_tried, ',' .. copy.epoch .. ',', 1, true)
  return tonumber(room.f_count) < ATTEMPTS_MAX and not has_tried
end

-- Counts an attempt to restore a room; it ends when the room is live.
local function begin_attempt(room, copy, changes)
  local release, count, tried = copy.release or '0', room.f_count or '0', room.f_tried or ','
  local last = room.f_release or '0'
  if tonumber(release) > tonumber(last) and tonumber(count) >= ATTEMPTS_MAX then
    count, tried = '0', ','
  end
  changes.f_count, changes.f_tried = text(tonumber(count) + 1), tried .. copy.epoch .. ','
  changes.f_release = tonumber(release) > tonumber(last) and release or last
  changes.f_reason = room.f_reason or ''
  if room.p_lost and tonumber(release) > tonumber(room.p_release or '0') then
    changes.p_release = release
  end
end

local function no_failure(changes)
  changes.f_count, changes.f_tried, changes.f_release, changes.f_reason = false, false, false, false
  return changes
end

-- A room takes the settings of each new owner, except those that were set for this room: see `registry/settings.rs`.
local function take_settings(room, owner, changes)
  if not room.own_grace then
    changes.grace = owner.grace
  end
  if owner.max and not room.own_max then
    limit_seats(room, owner.max, changes)
  end
end

-- Makes the claimant the owner of a room.
local function take_over(room, claimant_id, claimant) -- rare
  local changes = {
    owner = claimant_id,
    reg = claimant.epoch,
    address = claimant.address,
    epoch = text(stamp()),
    state = room.lived == '1' and 'live' or 'creating',
    updated = now_text,
    last = false,
    since = false,
    -- Shows a former owner whether this one got its last save.
    began = room.snap and stamp_text .. ':' .. room.snap,
  }
  if not room.owner then
    begin_attempt(room, claimant, changes)
  end
  if room.p_lost and now - tonumber(room.p_lost) >= PROBATION_MAX_MS then
    no_probation(changes)
  end
  if room.mig_stage == 'offered' and room.mig_to == claimant_id then
    -- Until the new owner has made the room live, it may offer it back to the former owner.
    changes.mig_stage, changes.mig_deadline, changes.mig_reg = 'claimed', '0', false
  else
    no_migration(changes)
  end
  take_settings(room, claimant, changes)
  local from, was_asleep = room.owner or room.last, room.standing == 'asleep'
  if was_asleep then
    -- In old data unused rooms sleep, and a woken room does not report its first use.
    changes.unused_as_of = false
  end
  change_room(room, changes)
  if from ~= claimant_id and not was_asleep then
    local payload = '{"fromServer":' .. (from and quote(from) or 'null') .. ',"toServer":' .. quote(claimant_id) .. '}'
    announce_widely('room:migrated', claimant_id, room, payload)
  end
end

-- Whether the rooms of this shard sleep, as far as it knows. Only their game or an operator may delete them.
local function type_sleeps()
  local sleeps = redis.call('HGET', base .. 'sleep_rule', 'sleeps')
  return sleeps == '1' or not sleeps and redis.call('EXISTS', base .. 'asleep') == 1
end

-- A migration: removes the TTL that an older release has written into a sleep note: the type's rule applies instead.
local function drop_note_ttl(room)
  change_room(room, { options = (string.gsub(room.options, '%d+$', '0')) })
end

local function expire_room(room)
  if is_offered(room) then
    withdraw_offer(room)
  elseif room.state == 'orphaned' and room.snap then
    leave_owner(room, 'parked')
    room_event('room:updated', room, '{}')
  elseif room.state == 'orphaned' then
    dispose(room, UNCLAIMED, announce_expiry)
  elseif sleep_of(room) then
    drop_note_ttl(room)
  elseif type_sleeps() then
    change_room(room, { ttl = '0', snap_ttl = room.snap and '0' })
  elseif room.state == 'parked' and room.ttl_by ~= room.snap_by then
    -- The last save is by an older release, which gave a TTL to permanent rooms too.
    change_room(room, { snap_ttl = '0' })
  elseif room.state == 'parked' then
    dispose(room, SNAPSHOT_OVER, announce_expiry)
  else
    dispose(room, ROOM_OVER, announce_expiry)
  end
end

local function expire_member(member)
  if string.sub(member, 1, 1) == 'r' then
    local room = read_room(string.sub(member, 2))
    if room and deadline_of(room) then
      return expire_room(room)
    end
  else
    local seat_id, room = string.sub(member, 2, 33), read_room(string.sub(member, 34))
    local seat = room and read_seat(room.id, seat_id)
    if seat and seat.state ~= 'j' then
      return free_seat(room, seat_id, seat)
    end
  end
  redis.call('ZREM', base .. 'due', member)
end

local function retry_member(member)
  local room = read_room(id_of(member))
  local due = room and retry_time(room)
  -- In old data this index is stale.
  if not due then
    redis.call('ZREM', base .. 'retries', member)
  elseif due > now then
    redis.call('ZADD', base .. 'retries', text(due), member)
  elseif room.snap then
    clear_attempts(room, { retry_pause = text(tonumber(room.retry_pause) * PAUSE_GROWTH), retried_at = text(due) })
  else
    dispose(room, 'it could not be created')
  end
end

-- The first member of an index whose time has come, and that time.
local function first_due(index)
  local first = redis.call('ZRANGEBYSCORE', base .. index, '-inf', now_text, 'WITHSCORES', 'LIMIT', 0, 1)
  return first[1], first[2] and tonumber(first[2])
end

-- Handles the deadlines that have passed. Every script of a shard does this first, so the rules need not check whether
-- something has expired.
local function expire_due()
  for _ = 1, EXPIRED_MAX do
    local member, due = first_due('due')
    local failed, retry_due = first_due('retries')
    if failed and (not member or retry_due < due) then
      retry_member(failed)
    elseif member then
      expire_member(member)
    else
      return
    end
  end
end

-- The linker defines the functions of expiry inside this block, so they cost nothing while nothing is due.
if redis.call('ZCOUNT', base .. 'due', '-inf', now_text) + redis.call('ZCOUNT', base .. 'retries', '-inf', now_text) > 0 then
  table.insert(preparations, expire_due)
end

-- Refuses unless a server is registered under this epoch and is online or draining. If the shard's copy is missing,
-- older or offline, the handle fetches the record itself, and calls the script again if that can help.
local function check_present(server_id, epoch)
  local copy = server_status(server_id)
  if not copy.epoch or copy.status == 'offline' or not at_most(epoch, copy.epoch) then
    refuse('STALE', server_id)
  elseif copy.epoch ~= epoch then
    refuse('FENCED', copy.epoch)
  end
end

-- The same, and returns the copy.
local function present(server_id, epoch)
  local copy = server_copy(server_id)
  check_present(server_id, epoch)
  return copy
end

-- The rooms of this shard that a server owns or is offered.
local function rooms_here(server_id, copy)
  local reg = registration(server_id, copy.epoch)
  return redis.call('ZCARD', base .. 'of:' .. reg) + redis.call('ZCARD', base .. 'offered:' .. reg)
end

-- How many more rooms a server may get. The handle sends in `elsewhere` how many the server has in other shards; if that
-- is missing, the script asks for it.
local function rooms_left(server_id, copy)
  local here = rooms_here(server_id, copy)
  local elsewhere = call.elsewhere and call.elsewhere[server_id] or refuse('COUNTS', server_id, text(here))
  return tonumber(copy.capacity) - here - elsewhere
end

-- Whether a server may get one more room. An estimate that leaves a place saves the count: see `fleet/estimates.rs`.
local function has_capacity(server_id, copy)
  local estimate = call.estimates and call.estimates[server_id]
  return estimate and tonumber(copy.capacity) - rooms_here(server_id, copy) > estimate or rooms_left(server_id, copy) > 0
end

local function present_with_capacity(server_id, epoch)
  local copy = present(server_id, epoch)
  if copy.status ~= 'online' then
    reject('ServerDraining', quote(server_id))
  elseif not has_capacity(server_id, copy) then
    reject('ServerFull', quote(server_id))
  end
  return copy
end

-- `keys.rs` describes the form.
local function generated_id(number)
  local digits = base36(number)
  return string.gsub(call.shard, '#(%d+)$', '__%1') .. '-' .. string.rep('0', NUMBER_LENGTH_MIN - #digits) .. digits
end

-- Creates a room on a server; the caller has checked that the server can take it. `new` has type, state,
-- options and the fields of SPEC; also `id` if the server chose it, and `maker`, the name of the call, if a join creates the room.
local function make_room(owner_id, owner, new)
  local number = stamp()
  local room = {
    number = stamp_text, id = new.id or generated_id(number), type = new.type,
    owner = owner_id, reg = owner.epoch, address = owner.address, epoch = stamp_text,
    state = new.state, maker = new.maker, locked = '0', seats = '0', players = '0',
    options = new.state == 'live' and '' or new.options,
    created = now_text, updated = now_text, lived = new.state == 'live' and '1' or '0',
    ttl = new.single and '0' or call.room_ttl,
    unused_as_of = new.for_join and '' or nil,
  }
  for _, field in ipairs(SPEC) do
    room[field] = new[field]
  end
  room.own_max = (new.is_match or new.max ~= (owner.max or new.max)) and '1' or nil
  room.own_grace = new.grace ~= (owner.grace or new.grace) and '1' or nil
  insert_room(room)
  room_event('room:created', room, '{"roomType":' .. quote(new.type) .. ',"state":"' .. new.state .. '"}')
  return room
end
