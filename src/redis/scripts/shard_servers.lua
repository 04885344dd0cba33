-- A shard's copies of the servers' records. Whoever changes a record puts a new copy here. When a registration has
-- ended, it is swept: its rooms are orphaned or disposed of.
--
--   server:ID    hash    epoch, version, status, capacity, address, node, and of the shard's room type: serves, max,
--                        grace, meta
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

-- Stores the copy if it is newer than the one here, and updates the indexes of the server's rooms, in chunks from
-- `call.from` on.
local function put()
  local copy = server_copy(call.caller)
  if is_newer(call.epoch, call.copy.version, copy) then
    local key = base .. 'server:' .. call.caller
    redis.call('DEL', key)
    call.copy.epoch = call.epoch
    redis.call('HSET', key, unpack(flat(call.copy)))
    servers[call.caller] = call.copy
  end
  local reg = registration(call.caller, call.epoch)
  await_sleep_rule(call.caller)
  if call.copy.status == 'draining' then
    withdraw_offers(reg, false)
  end
  local members = redis.call('ZRANGE', base .. 'of:' .. reg, call.from, call.from + CHUNK - 1)
  for _, member in ipairs(members) do
    relist(read_room(id_of(member)))
  end
  -- A new shard need not wait for its first tick.
  repair_indexes()
  return { 'OK', #members == CHUNK and text(call.from + CHUNK) or '' }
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
