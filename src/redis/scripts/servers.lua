-- The records of the servers, all in one slot.
--
--   row:ID     hash    the record: epoch, version, status, node, seen, by, and what the server registered
--   all        zset    server ids in order
--   leases     zset    servers that are not offline, by the end of their lease
--   offline    zset    offline servers, by the time when they are deleted
--   at:ID      set     the shards that have, or had, a copy of the record
--   shards     set     every shard
--   shards_per_type
--              string  the shard count; only `shard_count.lua` and servers that know a higher one change it
--   settled_shards
--              string  an earlier shard count, while named rooms may still be placed by it
--   called     string  the time of the last call
--   late       zset    servers by the time of their last heartbeat that came late
--   reports:ID@EPOCH
--              zset    the witnesses of the end of that server's process, by the time when they asked it for a heartbeat
--   changed    zset    server ids by the stamp of their record's last change or deletion, for OFFLINE_MS
--   pending    hash    notes of work that is still to be done in the shards: sweeps, which remove the rooms of an
--                      ended registration from it, and copies of changed records. Whoever finds a note finishes
--                      the work; whoever removes the note publishes its event.
--   again      zset    notes of sweeps that will be done later or once more, by the time of that

-- A shard that fails over to an older replica has forgotten its last sweeps. Therefore each one is repeated for an hour:
-- first after REPEAT_MS, then each time after twice as long.
local REPEAT_MS, REPEATED_MS = 30000, 3600000

local function record_key(server_id)
  return base .. 'row:' .. server_id
end

local function note_change(server_id)
  redis.call('ZREMRANGEBYSCORE', base .. 'changed', '-inf', text(now_us - OFFLINE_MS * 1000))
  redis.call('ZADD', base .. 'changed', text(stamp()), server_id)
end

local function write_record(server_id, record, changes)
  note_change(server_id)
  changes.version = text(tonumber(record.version or '0') + 1)
  write_hash(record_key(server_id), record, changes)
end

local function pend(name, work)
  redis.call('HSET', base .. 'pending', name, cjson.encode(work))
end

-- Notes that a registration has ended and the shards must be swept. An existing note stays as it is.
local function pend_sweep(server_id, record, reason, dispose)
  local name = 'sweep:' .. server_id .. '@' .. record.epoch
  if redis.call('HEXISTS', base .. 'pending', name) == 0 then
    local offline = reason and event('server:offline', server_id, nil, reason_payload(server_id, reason))
    pend(name, {
      server = server_id, epoch = record.epoch, version = text(tonumber(record.version) + 1),
      dispose = dispose, event = offline,
    })
  end
end

local function pend_copy(server_id, record, event_json)
  local name = 'copy:' .. server_id
  local before = redis.call('HGET', base .. 'pending', name)
  local events = before and cjson.decode(before).events or {}
  events[#events + 1] = event_json
  pend(name, { server = server_id, version = record.version, epoch = record.epoch, events = events })
end

local function take_offline(server_id, record, reason)
  pend_sweep(server_id, record, reason, false)
  write_record(server_id, record, { status = 'offline' })
  redis.call('ZREM', base .. 'leases', server_id)
  redis.call('ZADD', base .. 'offline', text(now + OFFLINE_MS), server_id)
end

-- Whether an ended registration of this server is still to be swept. Its shards are known only from at:ID.
local function is_swept_later(server_id)
  for _, name in ipairs(redis.call('HKEYS', base .. 'pending')) do
    if string.match(name, '^sweep:(.*)@%d+$') == server_id then
      return true
    end
  end
  for _, json in ipairs(redis.call('ZRANGE', base .. 'again', 0, -1)) do
    if cjson.decode(json).server == server_id then
      return true
    end
  end
  return false
end

local function repeat_later(sweep)
  sweep.since = sweep.since or now
  local age = now - sweep.since
  if age < REPEATED_MS then
    -- What such a shard says of a room may be old, so the room is kept even if the first sweep disposed of it.
    sweep.event, sweep.dispose = nil, false
    redis.call('ZADD', base .. 'again', text(now + math.max(age, REPEAT_MS)), cjson.encode(sweep))
  end
end

local function repeat_sweeps()
  for _, json in ipairs(redis.call('ZRANGEBYSCORE', base .. 'again', '-inf', text(now), 'LIMIT', 0, 10)) do
    local sweep = cjson.decode(json)
    redis.call('ZREM', base .. 'again', json)
    redis.call('HSETNX', base .. 'pending', 'sweep:' .. sweep.server .. '@' .. sweep.epoch, json)
  end
end

-- Forgets where a deleted server had rooms, once nothing is left to do there.
local function forget_places(server_id)
  if redis.call('EXISTS', record_key(server_id)) == 0 and not is_swept_later(server_id) then
    redis.call('DEL', base .. 'at:' .. server_id)
  end
end

local function forget(server_id)
  redis.call('DEL', record_key(server_id))
  forget_places(server_id)
  for _, index in ipairs({ 'all', 'leases', 'offline' }) do
    redis.call('ZREM', base .. index, server_id)
  end
end

-- Records this call, and returns the time of the one before.
local function note_call()
  local called = redis.call('GET', base .. 'called')
  redis.call('SET', base .. 'called', text(now))
  return called and tonumber(called) or now
end

-- The shard count, and the settled one. A server sends those that it knows, since Redis may have lost them.
local function shard_counts()
  local count, settled = unpack(redis.call('MGET', base .. 'shards_per_type', base .. 'settled_shards'))
  if call.shard_count and call.shard_count > tonumber(count or '0') then
    count, settled = text(call.shard_count), settled or count or text(call.settled_shards)
    redis.call('SET', base .. 'shards_per_type', count)
    redis.call('SET', base .. 'settled_shards', settled)
  end
  return count or '0', settled or count or '0'
end

-- How many servers have a lease, and the shard counts.
local function census()
  return { text(redis.call('ZCARD', base .. 'leases')), shard_counts() }
end

-- After a time in which nobody could call, every lease begins anew: no server could renew its own. Each server calls at
-- least three times in a lease.
local function forgive_silence(last)
  -- Tests that set the clock let it jump.
  if call.now or now - last <= call.ttl_ms / 2 then
    return
  end
  -- A new handle begins by `agree`. If it is the first to call again, perhaps no server is alive, and it waits for their
  -- leases: half of one is enough for those who are.
  local lease_end = text(now + (call.op == 'agree' and call.ttl_ms / 2 or call.ttl_ms))
  for _, server_id in ipairs(redis.call('ZRANGEBYSCORE', base .. 'leases', '-inf', lease_end)) do
    redis.call('ZADD', base .. 'leases', lease_end, server_id)
  end
end

-- If so many servers were late with a heartbeat within a lease, Redis or the network is overloaded. To expire servers then
-- would add more load, so they get further leases. Their rooms pause meanwhile.
local LATE_SERVERS, GRACE_LEASES = 8, 2

local function ended_leases(time)
  return redis.call('ZRANGEBYSCORE', base .. 'leases', '-inf', text(time), 'LIMIT', 0, 100)
end

-- Takes servers offline whose leases have ended.
local function expire_servers()
  local ended = ended_leases(now)
  if #ended > 0 and redis.call('ZCOUNT', base .. 'late', text(now - call.ttl_ms), '+inf') >= LATE_SERVERS then
    ended = ended_leases(now - GRACE_LEASES * call.ttl_ms)
  end
  for _, server_id in ipairs(ended) do
    local record = read_hash(record_key(server_id))
    if record then
      take_offline(server_id, record, 'no heartbeat within its time to live')
    else
      redis.call('ZREM', base .. 'leases', server_id)
    end
  end
end

-- Deletes the servers that were offline for OFFLINE_MS.
local function forget_servers()
  for _, server_id in ipairs(redis.call('ZRANGEBYSCORE', base .. 'offline', '-inf', text(now), 'LIMIT', 0, 100)) do
    forget(server_id)
  end
end

local function place_in(server_id, shards)
  for _, shard in ipairs(shards) do
    redis.call('SADD', base .. 'at:' .. server_id, shard)
    redis.call('SADD', base .. 'shards', shard)
  end
end

local function renew_lease(server_id)
  redis.call('ZADD', base .. 'leases', text(now + call.ttl_ms), server_id)
end

-- The caller's record, if it is registered under this epoch and is online or draining.
local function present_record()
  local record = read_hash(record_key(call.caller))
  if not record then
    reject('ServerUnknown', quote(call.caller))
  elseif record.epoch ~= call.epoch then
    refuse('FENCED', record.epoch)
  elseif record.status == 'offline' then
    reject('ServerUnknown', quote(call.caller))
  end
  return record
end

local function register()
  local id = call.caller
  local record = read_hash(record_key(id)) or {}
  if record.by == call.by then
    return { 'OK', record.epoch }
  end
  local present = record.status and record.status ~= 'offline'
  if present and record.node ~= '0' and record.node ~= call.row.node then
    reject('ServerIdTaken', quote(id))
  end
  if present then
    take_offline(id, record, 'it registered anew')
  end
  if call.former and call.former ~= record.epoch then
    -- Redis has lost the record, but perhaps not the rooms in other slots.
    pend_sweep(id, { epoch = call.former, version = text(stamp()) }, nil, false)
  end
  shard_counts()
  local changes = call.row
  changes.epoch, changes.status, changes.by, changes.seen = text(stamp()), 'online', call.by, text(now)
  write_record(id, record, changes)
  redis.call('ZADD', base .. 'all', 0, id)
  redis.call('ZREM', base .. 'offline', id)
  renew_lease(id)
  place_in(id, call.shards)
  pend_copy(id, record, event('server:online', id, nil, '{}'))
  return { 'OK', record.epoch }
end

-- Has those of a shard's registrations swept of which there is no record. Such a server may still run its rooms, so the
-- sweep waits for the end of its last lease.
local function sweep_unknown()
  for _, registration in ipairs(call.registrations) do
    local server_id, epoch = string.match(registration, '^(.*)@(%d+)$')
    if redis.call('HGET', record_key(server_id), 'epoch') ~= epoch then
      place_in(server_id, call.shards)
      -- A record's version counts its changes, so the epoch is above any.
      local sweep = cjson.encode({ server = server_id, epoch = epoch, version = epoch, dispose = false })
      redis.call('ZADD', base .. 'again', 'NX', text(now + call.ttl_ms), sweep)
    end
  end
  return { 'OK' }
end

local function unregister()
  local record = read_hash(record_key(call.caller))
  if record and record.epoch ~= call.epoch then
    refuse('FENCED', record.epoch)
  elseif record then
    pend_sweep(call.caller, record, record.status ~= 'offline' and 'unregistered' or nil, true)
    redis.call('HDEL', base .. 'pending', 'copy:' .. call.caller)
    redis.call('DEL', record_key(call.caller))
    note_change(call.caller)
    for _, index in ipairs({ 'all', 'leases', 'offline' }) do
      redis.call('ZREM', base .. index, call.caller)
    end
  end
  return { 'OK' }
end

local function update()
  local record = present_record()
  local before = record.status
  write_record(call.caller, record, call.row)
  place_in(call.caller, call.shards)
  local changed = call.row.status and call.row.status ~= before and call.row.status
  local kind = changed and (changed == 'online' and 'server:online' or 'server:draining')
  pend_copy(call.caller, record, kind and event(kind, call.caller, nil, '{}') or nil)
  return { 'OK' }
end

-- A server whose lease has ended gets ServerUnknown, whatever epoch it sends: it must register again.
local function heartbeat()
  local status, epoch, seen = unpack(redis.call('HMGET', record_key(call.caller), 'status', 'epoch', 'seen'))
  if not status or status == 'offline' then
    reject('ServerUnknown', quote(call.caller))
  elseif epoch ~= call.epoch then
    refuse('FENCED', epoch)
  end
  -- Heartbeats are sent three times in a lease.
  if now - tonumber(seen) > call.ttl_ms * 0.6 then
    redis.call('ZREMRANGEBYSCORE', base .. 'late', '-inf', text(now - call.ttl_ms))
    redis.call('ZADD', base .. 'late', text(now), call.caller)
  end
  renew_lease(call.caller)
  redis.call('HSET', record_key(call.caller), 'seen', text(now))
  return { 'OK', census() }
end

-- The record that a witness reports, unless that registration is over.
local function reported_record()
  local record = read_hash(record_key(call.caller))
  return record and record.epoch == call.epoch and record.status ~= 'offline' and record or nil
end

-- Asks a server for a heartbeat. Replies with the time, or with nothing if there is nobody to ask.
local function suspect()
  local record = reported_record()
  if not record then
    return { 'OK', '' }
  end
  redis.call('PUBLISH', call.channel .. ':' .. record.node .. ':rooms', event('roomraft:heartbeat', call.caller, nil, '{}'))
  return { 'OK', text(now) }
end

-- Counts a witness's report, and takes the server offline if enough are recent and no heartbeat came after them.
local function witness()
  local record = reported_record()
  if not record then
    return { 'OK', '' }
  end
  local name = 'reports:' .. call.caller .. '@' .. call.epoch
  local reports = base .. name
  redis.call('ZADD', reports, call.asked, call.witness)
  expire_in(name, tonumber(call.lifetime_ms))
  local since = math.max(tonumber(record.seen), now - call.lifetime_ms)
  if redis.call('ZCOUNT', reports, '(' .. text(since), '+inf') < call.needed then
    return { 'OK', '' }
  end
  take_offline(call.caller, record, call.reason)
  return { 'OK', 'ended' }
end

local function present()
  present_record()
  return { 'OK' }
end

-- The record, for a shard that has no copy or an old one. The shard is added to at:ID first, so that a sweep finds it.
local function locate()
  local record = read_hash(record_key(call.caller))
  if not record then
    return { 'OK', {} }
  end
  place_in(call.caller, call.shards)
  return { 'OK', flat(record) }
end

local function with_places(server_id)
  local record = read_hash(record_key(server_id))
  return record and { server_id, flat(record), redis.call('SMEMBERS', base .. 'at:' .. server_id) } or nil
end

local function records_of(ids)
  local found = {}
  for _, server_id in ipairs(ids) do
    found[#found + 1] = with_places(server_id)
  end
  return found
end

-- Records with the shards that have copies of them.
local function records()
  return { 'OK', records_of(call.servers) }
end

-- The same with all pending work and all shards.
local function list()
  local found = records_of(call.servers or redis.call('ZRANGE', base .. 'all', 0, -1))
  return { 'OK', found, redis.call('HVALS', base .. 'pending'), redis.call('SMEMBERS', base .. 'shards'), census() }
end

-- The slot's stamp, the servers that have changed after `call.since` (without it: all that have a lease), their records,
-- and all shards.
local function changes()
  local ids = call.since and redis.call('ZRANGEBYSCORE', base .. 'changed', '(' .. call.since, '+inf')
    or redis.call('ZRANGE', base .. 'leases', 0, -1)
  local clock = redis.call('GET', base .. 'clock') or '0'
  return { 'OK', clock, ids, records_of(ids), redis.call('SMEMBERS', base .. 'shards') }
end

-- What a handle needs to finish pending work: the current record, and the shards for its copies.
local function pending()
  local server = with_places(call.caller)
  local at = redis.call('SMEMBERS', base .. 'at:' .. call.caller)
  return { 'OK', server and server[2] or {}, at }
end

local function announce(json)
  publish_to_all(json)
  publish_to_fleet(json)
end

-- Called when all shards are swept: removes the note and publishes its event.
local function swept()
  local name = 'sweep:' .. call.caller .. '@' .. call.epoch
  local work = redis.call('HGET', base .. 'pending', name)
  if work then
    redis.call('HDEL', base .. 'pending', name)
    work = cjson.decode(work)
    if work.event then
      announce(work.event)
    end
    repeat_later(work)
    forget_places(call.caller)
  end
  return { 'OK' }
end

-- Called when all shards have a copy: removes the note and publishes its events, unless the record has changed since.
local function copied()
  local name = 'copy:' .. call.caller
  local work = redis.call('HGET', base .. 'pending', name)
  work = work and cjson.decode(work)
  if work and work.epoch == call.epoch and work.version == call.version then
    redis.call('HDEL', base .. 'pending', name)
    for _, json in ipairs(work.events) do
      announce(json)
    end
  end
  return { 'OK' }
end

-- The first handle sets the number of shards per type.
local function agree()
  redis.call('SET', base .. 'shards_per_type', call.shards_per_type, 'NX')
  return { 'OK', redis.call('GET', base .. 'shards_per_type'), census() }
end

table.insert(preparations, function()
  forgive_silence(note_call())
  expire_servers()
  if call.op ~= 'heartbeat' then
    forget_servers()
    repeat_sweeps()
    sweep_keys(100)
  end
end)
