-- The calls that the games' services have not finished. `registry/backlog.rs` has the same rules.
--
--   call:ID           hash: json, service, bytes, reply_to, attempts, unfinished, error, state
--   waiting:SERVICE   ids, by the time at which they can be claimed
--   untried:SERVICE   those without attempts. In old data it is incomplete or stale.
--   failed:SERVICE    ids, by the time at which they are deleted
--   bytes             hash: the size of each service's calls

local function call_key(id)
  return base .. 'call:' .. id
end

local function index_key(state, service)
  return base .. state .. ':' .. service
end

local function due(state, service, limit)
  return redis.call('ZRANGEBYSCORE', index_key(state, service), '-inf', text(now), 'LIMIT', 0, limit)
end

local function is_full(service)
  return tonumber(redis.call('HGET', base .. 'bytes', service) or '0') >= BACKLOG_BYTES_MAX
end

local function schedule(id, service, state, pause_ms)
  redis.call('ZREM', index_key(state == 'failed' and 'waiting' or 'failed', service), id)
  redis.call('ZADD', index_key(state, service), text(now + (state == 'failed' and FAILED_CALL_KEPT_MS or pause_ms)), id)
  redis.call('HSET', call_key(id), 'state', state)
  if state == 'waiting' and redis.call('HGET', call_key(id), 'attempts') == '0' then
    redis.call('ZADD', index_key('untried', service), text(now + pause_ms), id)
  else
    redis.call('ZREM', index_key('untried', service), id)
  end
end

local function remove(id)
  local bytes = redis.call('HGET', call_key(id), 'bytes')
  redis.call('ZREM', index_key('waiting', call.service), id)
  redis.call('ZREM', index_key('failed', call.service), id)
  redis.call('ZREM', index_key('untried', call.service), id)
  redis.call('DEL', call_key(id))
  if bytes and redis.call('HINCRBY', base .. 'bytes', call.service, '-' .. bytes) <= 0 then
    redis.call('HDEL', base .. 'bytes', call.service)
    redis.call('DEL', index_key('untried', call.service))
  end
end

local function add()
  for _, new in ipairs(call.calls) do
    local state = redis.call('HGET', call_key(new.id), 'state')
    if state then
      redis.call('HSET', call_key(new.id), 'reply_to', new.fields.reply_to)
      if state == 'failed' then
        schedule(new.id, new.fields.service, new.state, 0)
      end
    elseif not (new.is_end and is_full(new.fields.service)) then
      write_hash(call_key(new.id), {}, new.fields)
      redis.call('HINCRBY', base .. 'bytes', new.fields.service, new.fields.bytes)
      schedule(new.id, new.fields.service, new.state, 0)
    end
  end
  return { 'OK' }
end

local function records(ids)
  local list = {}
  for i, id in ipairs(ids) do
    list[i] = redis.call('HGETALL', call_key(id))
  end
  return { 'OK', list }
end

local function claim()
  local service, places, claimed = call.service, call.places, {}
  local function field(id, name)
    return redis.call('HGET', call_key(id), name)
  end
  local function take(ids, limit, fits)
    local last = math.min(#claimed + limit, places.all)
    for _, id in ipairs(ids) do
      if #claimed < last and (not fits or fits(id)) then
        redis.call('HINCRBY', call_key(id), 'attempts', 1)
        redis.call('HINCRBY', call_key(id), 'unfinished', 1)
        schedule(id, service, 'waiting', CALL_CLAIM_MS)
        claimed[#claimed + 1] = id
      end
    end
  end
  for _, id in ipairs(due('failed', service, places.all)) do
    remove(id)
  end
  take(due('waiting', service, places.oldest), places.oldest)
  take(due('untried', service, call.scan_max), places.all, function(id)
    redis.call('ZREM', index_key('untried', service), id)
    return field(id, 'attempts') == '0' and field(id, 'state') == 'waiting'
  end)
  local retries_end = #claimed + places.retries
  take(due('waiting', service, places.retries), places.retries)
  if places.early > 0 then
    local first = redis.call('ZRANGE', index_key('waiting', service), 0, call.scan_max - 1)
    take(first, math.min(places.early, retries_end - #claimed), function(id)
      return field(id, 'unfinished') == '0'
    end)
  end
  return records(claimed)
end

-- A change without a state is a removal, and one without an error is a renewal.
local function update()
  for _, change in ipairs(call.updates) do
    local key = call_key(change.id)
    local service, attempts, unfinished = unpack(redis.call('HMGET', key, 'service', 'attempts', 'unfinished'))
    if service == call.service and not change.state then
      remove(change.id)
    elseif service == call.service and tonumber(attempts) == change.attempts and (change.error or unfinished ~= '0') then
      if change.error then
        redis.call('HSET', key, 'error', change.error, 'unfinished', '0')
      end
      schedule(change.id, service, change.state, change.pause_ms)
    end
  end
  return { 'OK' }
end

local function list()
  return records(redis.call('ZRANGEBYSCORE', index_key(call.state, call.service), '-inf', '+inf', 'LIMIT', 0, call.limit))
end

-- Compares as a sorted set does. Lua's own order depends on the locale.
local function is_after(id, other)
  local i = 1
  while id:byte(i) and id:byte(i) == other:byte(i) do
    i = i + 1
  end
  return (id:byte(i) or -1) > (other:byte(i) or -1)
end

-- Pages by time and id. ZSCAN would need another permission.
local function scan()
  local key, ids = index_key(call.state, call.service), {}
  for _, id in ipairs(redis.call('ZRANGEBYSCORE', key, call.due, call.due)) do
    if #ids < call.limit and is_after(id, call.id) then
      ids[#ids + 1] = id
    end
  end
  local due_ms = call.due
  local later = redis.call('ZRANGEBYSCORE', key, '(' .. call.due, '+inf', 'WITHSCORES', 'LIMIT', 0, call.limit - #ids)
  for i = 1, #later, 2 do
    ids[#ids + 1], due_ms = later[i], later[i + 1]
  end
  return { 'OK', records(ids)[2], #ids == call.limit and due_ms .. '.' .. ids[#ids] or '' }
end

-- When the waiting call at this position is due.
local function due_time(service, position)
  return tonumber(redis.call('ZRANGE', index_key('waiting', service), position, position, 'WITHSCORES')[2] or now)
end

local function summaries()
  local all = {}
  for service, bytes in pairs(read_hash(base .. 'bytes') or {}) do
    all[#all + 1] = {
      service,
      text(redis.call('ZCARD', index_key('waiting', service))),
      text(redis.call('ZCARD', index_key('failed', service))),
      bytes,
      is_full(service) and '1' or '',
      #due('waiting', service, 1) + #due('failed', service, 1) > 0 and '1' or '',
      text(math.max(now - due_time(service, 0), 0)),
      text(math.max(due_time(service, -1) - now, 0)),
    }
  end
  return { 'OK', all }
end
