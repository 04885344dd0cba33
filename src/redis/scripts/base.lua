-- The beginning of every script: its arguments, the time, numbers as text, refusals, events.
--
-- A script works in one slot: each key is KEYS[1] followed by a name. ARGV has two entries for each call: a JSON object
-- with its arguments, and bytes that Lua does not decode. Several calls are followed by an object with the arguments
-- that they share. Numbers that could be too large for Lua are sent as text.
-- `mod.rs` defines the limits that Rust has too, such as ORPHAN_MS, and `linker.rs` leaves out what a script does not use.
-- It also explains the comment `rare` on a function.
--
-- Redis formats a number argument as a float, which is slow, so frequent commands get their numbers as text.
local base = KEYS[1]
local shared = ARGV[3] and { __index = cjson.decode(ARGV[#ARGV]) }
local call, attachment = setmetatable(cjson.decode(ARGV[1]), shared), ARGV[2]

-- An integer as text. Lua's own conversion keeps 14 digits, epochs have 16, and `%d` may be limited to 32 bits.
local function text(number)
  if number < 1e9 then
    return string.format(number > -1e9 and '%d' or '%.0f', number)
  end
  local low = number % 1e9
  return string.format('%d%09d', (number - low) / 1e9, low)
end

-- Pads digits to 16, so that such texts sort like the numbers.
local function pad(digits)
  return #digits == 16 and digits or string.rep('0', 16 - #digits) .. digits
end

-- Redis's own time; tests that set the clock send theirs.
local clock_time = call.now and { 0, call.now * 1000 } or redis.call('TIME')
local now_us = clock_time[1] * 1000000 + clock_time[2]
local now = (now_us - now_us % 1000) / 1000
local now_text = text(now)

-- No key has a TTL, since a full Redis with a policy `volatile-…` would evict it. The zset `expiries` has the names of
-- this slot's short-lived keys by their deadlines. `sweeps.rs` says who deletes them.
local EXPIRIES = base .. 'expiries'

-- Deadlines of keys follow Redis's clock in tests too.
local function real_now()
  local time = call.now and redis.call('TIME')
  return time and time[1] * 1000 + math.floor(time[2] / 1000) or now
end

-- Has a key deleted after this time. A name without a key serves as a flag: see `lasts`.
local function expire_in(name, ms)
  redis.call('ZADD', EXPIRIES, text(real_now() + ms), name)
  redis.call('PERSIST', base .. name)
end

local function set_for(name, value, ms)
  redis.call('SET', base .. name, value)
  expire_in(name, ms)
end

local function lasts(name)
  return tonumber(redis.call('ZSCORE', EXPIRIES, name) or '0') > real_now()
end

-- Deletes up to `limit` keys whose time has come.
local function sweep_keys(limit)
  local names = redis.call('ZRANGEBYSCORE', EXPIRIES, '-inf', text(real_now()), 'LIMIT', 0, limit)
  for _, name in ipairs(names) do
    local key = base .. name
    -- The key may be in use again: as the copy of a server that is back, or with a TTL from a server of 0.1.11.
    local is_back = string.sub(name, 1, 7) == 'server:' and redis.call('HGET', key, 'status') ~= 'offline'
    if not is_back and redis.call('PTTL', key) == -1 then
      redis.call('DEL', key)
    end
  end
  if names[1] then
    redis.call('ZREM', EXPIRIES, unpack(names))
  end
end

-- Begins the clock of a shard whose index of attributes is kept up to date.
local CLOCK_MARK = '0'

local function is_marked(clock)
  return clock and string.sub(clock, 1, #CLOCK_MARK) == CLOCK_MARK
end

-- Whether a shard's clock was last written by a release that leaves end marks: see `recovery.lua`. Those begin it with
-- '00' in place of CLOCK_MARK, or else with '+'. The clock of old data has neither.
local function has_end_marks(clock)
  return clock == '' or string.sub(clock, 1, 2) == '00' or string.sub(clock, 1, 1) == '+'
end

-- Begins the clock of a shard whose indexes of rooms with space are kept up to date too: see `space.lua`.
local SPACE_MARK = '0000'

local function has_space_mark(clock)
  return clock and string.sub(clock, 1, #SPACE_MARK) == SPACE_MARK
end

-- Replaces a shard's clock, which was `clock`. Without `marks`, it keeps those that it has.
local function set_shard_clock(clock, digits, marks)
  if not has_end_marks(clock) then
    redis.call('HSET', base .. 'ended', 'any', clock)
  end
  marks = marks or has_space_mark(clock) and SPACE_MARK or is_marked(clock) and '00' or '+'
  redis.call('SET', base .. 'clock', marks .. digits)
end

-- The number of this call, used for epochs, room numbers and the revisions of events. It only grows, even after
-- a loss of all data, since it is never below the current time.
local stamped, stamp_text, last_stamp, reserved
local function stamp()
  if stamped then
    return stamped
  end
  local clock = (not reserved or last_stamp >= reserved) and (redis.call('GET', base .. 'clock') or '')
  last_stamp = last_stamp or tonumber(clock) or 0
  stamped = last_stamp < now_us and now_us or last_stamp + 1
  last_stamp, stamp_text = stamped, text(stamped)
  if clock then
    -- One write reserves a number for each call.
    reserved = shared and stamped + (#ARGV - 3) / 2 or stamped
    local digits = shared and text(reserved) or stamp_text
    if call.shard then
      set_shard_clock(clock, digits)
    else
      redis.call('SET', base .. 'clock', digits)
    end
  end
  return stamped
end

-- A room's epochs must go on growing, even if this master's clock is behind that of the room's former one.
local function advance_clock(to)
  if stamp() < to then
    stamped, last_stamp, reserved = nil, to, nil
    stamp()
  end
end

local function base36(number)
  local digits, out = '0123456789abcdefghijklmnopqrstuvwxyz', ''
  repeat
    local digit = math.fmod(number, 36)
    out = string.sub(digits, digit + 1, digit + 1) .. out
    number = (number - digit) / 36
  until number == 0
  return out
end

-- Text as a JSON string.
local quote = cjson.encode

-- Ends the call with a refusal. Rules are checked before the first write of an operation.
local function refuse(...)
  error({ refusal = { ... } })
end

-- `rejection` is a variant of the registry's rejections, `about` is the variant's value as JSON.
local function reject(rejection, about)
  if about then
    refuse('REJECTED', '{"' .. rejection .. '":' .. about .. '}')
  end
  refuse('REJECTED', '"' .. rejection .. '"')
end

local function invalid(problem)
  reject('Invalid', quote(problem))
end

local ordinal = 0

-- An event as JSON. Its revision gives its order among the events of this slot. `more` has further fields.
local function event(kind, server_id, room_id, payload, more)
  stamp()
  ordinal = ordinal + 1
  return '{"type":"' .. kind .. '","serverId":' .. (server_id and quote(server_id) or 'null')
    .. (room_id and ',"roomId":' or '') .. (room_id and quote(room_id) or '')
    .. ',"payload":' .. payload .. ',"timestamp":' .. now_text .. ',"db":"' .. call.db .. '"'
    .. ',"revision":{"index":' .. stamp_text .. ',"ordinal":' .. (ordinal == 1 and '0' or text(ordinal - 1)) .. '}' .. (more or '') .. '}'
end

-- On the channel of all events, tells handles that get an event on another channel too to skip it here.
local ROUTED = ',"routed":true'

local function publish_to_all(json)
  redis.call('PUBLISH', call.channel, string.sub(json, 1, -2) .. ROUTED .. '}')
end

local function publish_to_fleet(message)
  redis.call('PUBLISH', call.channel .. ':fleet', message)
end

local function reason_payload(server_id, reason)
  local server = server_id and quote(server_id) or 'null'
  return '{"serverId":' .. server .. ',"reason":' .. quote(reason) .. '}'
end

-- A hash as a table of its fields, all text; nil if there is no hash.
local function read_hash(key)
  -- With RESP3, Redis builds the table itself.
  redis.setresp(3)
  local reply = redis.pcall('HGETALL', key)
  redis.setresp(2)
  return next(reply.map or error(reply)) and reply.map
end

-- A table as a flat list of names and values, the form that Redis uses.
local function flat(fields)
  local list = {}
  for name, value in pairs(fields) do
    list[#list + 1] = name
    list[#list + 1] = value
  end
  return list
end

-- Sets fields of a hash, both in Redis and in the table that was read from it; `false` removes one.
local function write_hash(key, fields, changes)
  local set, gone = {}, nil
  for name, value in pairs(changes) do
    if value == false then
      if fields[name] then
        gone = gone or {}
        gone[#gone + 1] = name
        fields[name] = nil
      end
    elseif fields[name] ~= value then
      set[#set + 1] = name
      set[#set + 1] = value
      fields[name] = value
    end
  end
  if #set > 0 then
    redis.call('HSET', key, unpack(set))
  end
  if gone then
    redis.call('HDEL', key, unpack(gone))
  end
end

-- Whether a <= b, for unsigned numbers as text: they may be too large for Lua's numbers.
local function at_most(a, b)
  if #a ~= #b then
    return #a < #b
  end
  return a <= b
end

-- Steps that run once before the first call, and a function that runs after them and after the last call.
local preparations, conclude = {}, nil

-- If a call must not run twice, the caller sends a name for it in `once`: the reply is kept for a minute, and a
-- repetition gets the same reply.
local function run_call(operation)
  local done = call.once and 'did:' .. call.once
  local before = done and redis.call('GET', base .. done)
  if before then
    return cjson.decode(before)
  end
  while preparations[1] do
    table.remove(preparations, 1)()
    if conclude then
      conclude()
    end
  end
  local reply = operation()
  if done then
    set_for(done, cjson.encode(reply), 60000)
    -- Ticks alone would not keep up with a busy shard.
    if now_us % 17 == 0 then
      sweep_keys(50)
    end
  end
  return reply
end

-- Runs the operation for each call. Several calls get a list of replies, which ends before a call that fails with an
-- error or has another time: `batches.rs` then sends the rest one by one.
local function answer(operation)
  local replies, first, failure = {}, call, nil
  for i = 1, #ARGV / 2 do
    if i > 1 then
      call, attachment, stamped, ordinal = setmetatable(cjson.decode(ARGV[2 * i - 1]), shared), ARGV[2 * i], nil, 0
    end
    if call.now ~= first.now then
      break
    end
    local fine, reply = pcall(run_call, operation)
    replies[i] = fine and reply or type(reply) == 'table' and reply.refusal or nil
    if not replies[i] then
      failure = reply
      break
    end
  end
  if conclude then
    conclude()
  end
  return #ARGV > 2 and replies or replies[1] or error(failure)
end
