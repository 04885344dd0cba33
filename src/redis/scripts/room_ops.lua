-- Registers, changes and removes rooms, saves and loads their snapshots, and sends them messages.

-- Refuses to create a named room for a caller that has chosen this shard by an outdated count: see `growth.lua`.
local function check_shard_count()
  if call.shard_count and call.shard_count < tonumber(redis.call('HGET', base .. 'growth', 'count') or '1') then
    refuse('NONE')
  end
end

local function register()
  if call.id then
    -- The id is reserved already, also if the room is refused.
    note_unused(call.id)
  end
  local owner = present_with_capacity(call.caller, call.epoch)
  if call.id and read_room(call.id) then
    reject('RoomExists', quote(call.id))
  end
  check_shard_count()
  return { 'OK', record(make_room(call.caller, owner, call)) }
end

-- `attachment` is empty, or the room's last calls of services. Replies with the new entries of the outbox.
local function unregister()
  local entries = {}
  if read_room(call.room) then
    local room = owned_room(call.room, call.epoch)
    if tonumber(room.seats) > 0 then
      set_for('ending:' .. room.id, '', ENDING_MARK_MS)
    end
    entries[1] = dispose(room, call.reason)
    if attachment ~= '' then
      entries[#entries + 1] = add_to_outbox(attachment)
    end
  end
  return { 'OK', entries }
end

-- Removes a new room that is one too many, unless somebody else has taken a seat in it since. Replies whether it stays.
local function withdraw()
  local room = read_room(call.room)
  if room and room.epoch == call.epoch and tonumber(room.seats) > call.seats then
    return { 'OK', 'kept' }
  end
  unregister()
  return { 'OK', '' }
end

local function check_update(room)
  if call.max and tonumber(call.max) < tonumber(room.seats) then
    invalid('max_players is ' .. call.max .. ', but ' .. room.seats .. ' seats are taken: free seats first')
  elseif call.state == 'parked' and not room.snap then
    reject('SnapshotMissing', quote(room.id))
  end
end

local function update()
  local room = owned_room(call.room, call.epoch)
  check_update(room)
  local owner, locked_before = room.owner, room.locked
  local changes = { updated = now_text, locked = call.locked, max = call.max, meta = call.meta }
  if call.max then
    changes.own_max, changes.shrinks_to = '1', false
  end
  if call.state == 'parked' then
    keep_seats_for_next_owner(room)
    if room.f_count then
      interrupt_attempt(room, changes)
    end
    leave_owner(room, 'parked', changes)
  else
    if call.state == 'live' then
      if room.f_reason and room.f_reason ~= '' then
        give_time_to_return(room, REPAIRED_GRACE_MS)
      elseif room.f_count or room.mig_stage == 'claimed' then
        give_time_to_return(room, MOVE_GRACE_MS)
      end
      changes.state, changes.options, changes.lived = 'live', '', '1'
      if room.mig_stage or room.f_count then
        no_failure(no_migration(changes))
      end
    end
    change_room(room, changes)
  end
  if call.locked and call.locked ~= locked_before then
    announce(call.locked == '1' and 'room:locked' or 'room:unlocked', owner, room, '{}')
  end
  if call.meta or call.max or call.state then
    announce('room:updated', owner, room, '{}')
  end
  return { 'OK' }
end

-- An owner gives up a room that nobody is in. A call that comes after a newer save is refused: that may have set a timer.
local function sleep()
  local room = owned_room(call.room, call.epoch)
  if tonumber(room.seats) > 0 or room.snap ~= call.version then
    invalid('room ' .. room.id .. ' is in use: it cannot sleep')
  end
  local owner = room.owner
  leave_owner(room, 'parked', no_failure({ options = call.note }))
  announce('room:updated', owner, room, '{}')
  return { 'OK' }
end

-- An owner gives up a room that it could not restore, or with `final` one that fails again and again while it runs.
-- `crash_pause` is set for a room that crashes servers, which is parked even if it was never created.
local function park_failed()
  local room = owned_room(call.room, call.epoch)
  if not room.snap and (room.lived == '1' or not call.crash_pause) then
    reject('SnapshotMissing', quote(room.id))
  end
  local owner = room.owner
  local failure = {
    f_count = room.f_count or '0', f_tried = room.f_tried or ',', f_release = room.f_release or '0',
    f_reason = call.reason,
  }
  if call.final then
    -- Only a newer release may try during the pause.
    failure.f_count, failure.f_tried = text(ATTEMPTS_MAX), ',' .. room.reg .. ','
    failure.f_release = server_copy(owner).release or '0'
    schedule_retry(room, call.crash_pause or GIVEN_UP_PAUSE_MIN_MS, GIVEN_UP_PAUSE_MAX_MS, failure)
  else
    schedule_retry(room, RESTORE_PAUSE_MIN_MS, RESTORE_PAUSE_MAX_MS, failure)
  end
  if call.crash_pause and room.p_lost then
    if room.p_pause == '0' then
      failure.retry_pause, failure.retried_at = text(call.crash_pause), false
    end
    failure.p_judged, failure.p_pause = room.epoch, text(call.crash_pause)
    -- The server that crashed may be newer than the one that parks the room, and must wait too.
    if tonumber(room.p_release or '0') > tonumber(failure.f_release) then
      failure.f_release = room.p_release
    end
  end
  settle_seats(room, SEATS_KEPT_MS)
  -- Automatic retries must not keep the seats for ever.
  if (room.f_reason or '') == '' then
    give_time_to_return(room, SEATS_KEPT_MS)
  end
  leave_owner(room, 'parked', failure)
  announce_widely('room:updated', owner, room, '{"reason":' .. quote(call.reason) .. '}')
  return { 'OK' }
end

-- Lets every server try again to restore a room.
local function retry()
  local room = read_room(call.room)
  if not room then
    reject('RoomUnknown', quote(call.room))
  elseif room.f_count then
    clear_attempts(room, {})
  end
  return { 'OK' }
end

local function report_run()
  local room = read_room(call.room) or reject('RoomUnknown', quote(call.room))
  if room.p_lost and at_most(call.epoch, room.epoch) then
    local is_cleared = call.evidence == RUN_INNOCENT and not at_most(call.epoch, room.p_judged)
    change_room(room, { p_runs = runs_with(room, call.epoch, call.evidence), p_pause = is_cleared and '0' or nil })
  end
  return { 'OK' }
end

local function end_probation()
  change_room(owned_room(call.room, call.epoch), no_probation({}))
  return { 'OK' }
end

local function carry_details()
  local changes = no_probation({ own_grace = call.own_grace and '1' or false })
  if type(call.pause) == 'number' then
    changes.p_lost, changes.p_judged, changes.p_pause, changes.p_runs = now_text, call.epoch, text(call.pause), ''
  end
  change_room(owned_room(call.room, call.epoch), changes)
  return { 'OK' }
end

local function set_created()
  change_room(owned_room(call.room, call.epoch), { created = call.created })
  -- The other backend's clock may be ahead, and a recovery ignores an end mark from before the room's creation.
  advance_clock(tonumber(call.created) * 1000)
  return { 'OK' }
end

local function dispose_ownerless()
  local room = read_room(call.room)
  if room and (room.owner or room.epoch ~= call.epoch) then
    reject('RoomOwned', quote(call.room))
  elseif room then
    dispose(room, call.reason)
  end
  return { 'OK' }
end

-- The call's room with only the fields that saves and messages need. A missing field is false.
local function read_summary()
  local values = redis.call(
    'HMGET', room_key(call.room), 'id', 'owner', 'reg', 'epoch', 'snap', 'snap_by', 'unused_as_of', 'ttl')
  return values[1] and {
    id = values[1], owner = values[2], reg = values[3], epoch = values[4], snap = values[5], snap_by = values[6],
    unused_as_of = values[7], ttl = values[8],
  }
end

local function reject_outdated(room)
  local about = '{"room_id":' .. quote(room.id) .. ',"offered":' .. call.version .. ',"kept":' .. room.snap .. '}'
  reject('SnapshotOutdated', about)
end

-- A room is unused while `unused_as_of` names its last save. In old data, only a later save shows its use.
local function keep_unused(room, next_save)
  if room.unused_as_of then
    write_hash(room_key(room.id), room, { unused_as_of = room.unused_as_of == (room.snap_by or '') and next_save })
  end
end

local function set_used()
  if check_owned(call.room, read_summary(), call.epoch).unused_as_of then
    redis.call('HDEL', room_key(call.room), 'unused_as_of')
  end
  return { 'OK' }
end

local function renew_ttl() -- rare
  change_room(read_room(call.room), { updated = now_text })
end

-- `attachment` is the encoded snapshot. The call that saved the last one may be repeated: `by` is the name of the call.
local function save_snapshot()
  local room = check_owned(call.room, read_summary(), call.epoch)
  if room.snap and room.snap_by ~= call.by and at_most(call.version, room.snap) then
    reject_outdated(room)
  end
  redis.call('SET', base .. 'snap:' .. room.id, attachment)
  keep_unused(room, call.by)
  -- No index of a room with an owner depends on these fields.
  redis.call('HSET', room_key(room.id), 'snap', call.version, 'snap_ttl', call.ttl_ms, 'snap_by', call.by, 'ttl_by', call.by)
  if room.ttl ~= '0' then
    renew_ttl()
  end
  return { 'OK' }
end

-- Parks a new or an existing room with the snapshot in `attachment`, under a new epoch.
local function import()
  note_unused(call.id)
  local server, room = present(call.caller, call.epoch), read_room(call.id)
  if room and (not call.replace or room.type ~= call.type) then
    reject('RoomExists', quote(call.id))
  elseif room and room.snap and at_most(call.version, room.snap) then
    reject_outdated(room)
  elseif not room then
    check_shard_count()
  end
  redis.call('SET', base .. 'snap:' .. call.id, attachment)
  room = room or make_room(call.caller, server, call)
  keep_seats_for_next_owner(room)
  leave_owner(room, 'parked', no_failure({
    epoch = text(stamp()), lived = '1', options = '', locked = call.locked, meta = call.meta,
    retry_pause = false, retried_at = false, p_runs = room.p_lost and runs_with(room, text(stamp()), RUN_INNOCENT),
    snap = call.version, snap_ttl = '0', snap_by = call.once,
  }))
  announce('room:updated', nil, room, '{"imported":true}')
  return { 'OK' }
end

local function delete_snapshot()
  local room = owned_room(call.room, call.epoch)
  redis.call('DEL', base .. 'snap:' .. room.id)
  keep_unused(room, '')
  change_room(room, { snap = false, snap_ttl = false, snap_by = false })
  return { 'OK' }
end

local function load_snapshot()
  return { 'OK', redis.call('GET', base .. 'snap:' .. call.room) }
end

local function details()
  return { 'OK', record(read_room(call.room) or reject('RoomUnknown', quote(call.room))) }
end

-- Sends a message to the node of the room's owner only. `attachment` is the payload as JSON, passed on unchanged.
local function message()
  local room = read_summary()
  if not room then
    reject('RoomUnknown', quote(call.room))
  elseif not room.owner or is_gone(room) then
    reject('RoomOrphaned', quote(call.room))
  end
  local json = '{"type":"room:message","serverId":' .. quote(room.owner) .. ',"roomId":' .. quote(room.id)
    .. ',"payload":' .. attachment .. ',"timestamp":' .. now_text .. ',"db":"' .. call.db .. '"}'
  send_to_node(server_status(room.owner).node, '', json)
  return { 'OK' }
end
