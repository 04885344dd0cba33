-- A shard's copies of the servers' records. Whoever changes a record puts a new copy here. When a registration has
-- ended, it is swept: its rooms are orphaned or disposed of.
--
--   server:ID    hash    epoch, version, status, capacity, address, node, and of the shard's room type: serves, max,
--                        grace, meta; `relisted` is the number of the last room that follows this status, or 'all'
local CHUNK = 200

-- How long the copy of an ended registration is kept, so that an older copy which arrives late has no effect.
local FORGET_MS = 3600000

local function is_newer(epoch, version, copy)
  if not copy.epoch or tonumber(epoch) > tonumber(copy.epoch) then
    return true
  end
  return epoch == copy.epoch and tonumber(version) > tonumber(copy.version)
end

-- Ends the offers to a registration. Rooms that are offered back to it stay offered, unless `returns_too` is set: a
-- draining server may still take these.
local function withdraw_offers(reg, returns_too)
  for _, member in ipairs(redis.call('ZRANGE', base .. 'offered:' .. reg, 0, -1)) do
    local room = read_room(id_of(member))
    if returns_too or room.mig_stage == 'offered' then
      withdraw_offer(room)
    end
  end
end

-- Updates the indexes of the next chunk of a server's rooms. The shard keeps the cursor, since any caller may go on,
-- and the status may change again meanwhile.
local function relist_chunk(server_id, copy)
  local index, after = base .. 'of:' .. registration(server_id, copy.epoch), '(' .. (copy.relisted or '-1')
  local members = redis.call('ZRANGEBYSCORE', index, after, '+inf', 'LIMIT', 0, CHUNK)
  for _, member in ipairs(members) do
    relist(read_room(id_of(member)))
  end
  local relisted = #members == CHUNK and string.sub(members[CHUNK], 1, 16) or 'all'
  write_hash(base .. 'server:' .. server_id, copy, { relisted = relisted })
end

-- Stores the copy if it is newer than the one here. Replies whether more rooms must follow its status.
local function put()
  local copy = server_copy(call.caller)
  if is_newer(call.epoch, call.copy.version, copy) then
    local key = base .. 'server:' .. call.caller
    local relisted = copy.epoch == call.epoch and copy.status == call.copy.status and copy.relisted
    copy = {}
    redis.call('DEL', key)
    write_hash(key, copy, call.copy)
    write_hash(key, copy, { epoch = call.epoch, relisted = relisted or false })
    servers[call.caller] = copy
  end
  await_sleep_rule(call.caller)
  if call.copy.status == 'draining' then
    withdraw_offers(registration(call.caller, call.epoch), false)
  end
  if copy.relisted ~= 'all' then
    relist_chunk(call.caller, copy)
  end
  -- A new shard need not wait for its first tick.
  repair_indexes()
  return { 'OK', copy.relisted == 'all' and '' or 'more' }
end

-- Orphans or disposes of the rooms of an ended registration, one chunk for each call. Replies whether there are more.
local function sweep()
  local copy = server_copy(call.caller)
  if is_newer(call.epoch, call.version, copy) then
    local key = base .. 'server:' .. call.caller
    redis.call('DEL', key)
    servers[call.caller] = { epoch = call.epoch, version = call.version, status = 'offline', capacity = '0' }
    redis.call('HSET', key, unpack(flat(servers[call.caller])))
  end
  if server_copy(call.caller).epoch == call.epoch then
    expire_in('server:' .. call.caller, FORGET_MS)
    redis.call('SREM', base .. 'claimants', call.caller)
  end
  local reg = registration(call.caller, call.epoch)
  withdraw_offers(reg, true)
  redis.call('ZREM', DECLARED, reg)
  combine_sleep_rules()
  -- Sweeps that are sent together share a chunk: heartbeats wait while they run.
  local chunk = math.ceil(CHUNK / call.together)
  local members = redis.call('ZRANGE', base .. 'of:' .. reg, 0, chunk - 1)
  for _, member in ipairs(members) do
    local room = read_room(id_of(member))
    if call.dispose and not (room.snap and type_sleeps()) then
      dispose(room, 'its server was unregistered')
    else
      orphan(room)
    end
  end
  if #members < chunk then
    redis.call('DEL', base .. 'count:' .. reg)
    redis.call('HDEL', base .. 'loads', reg)
    redis.call('ZREM', base .. 'changed', reg)
    changed_loads[reg] = nil
    return { 'OK', '' }
  end
  return { 'OK', 'more' }
end

-- `call.rule` is a time in milliseconds, or a name in SCORES.
local function declare_sleep()
  present(call.caller, call.epoch)
  redis.call('ZADD', DECLARED, text(SCORES[call.rule] or tonumber(call.rule)), registration(call.caller, call.epoch))
  combine_sleep_rules()
  return { 'OK' }
end
