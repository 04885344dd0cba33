-- How long the rooms of this shard sleep before they expire. `registry/sleep_rules.rs` describes the rules.
--
--   declared     zset    registrations by their rule: a time in milliseconds, or one of the scores below
--   sleep_rule   hash    the combined rule: `ttl` is the highest declared score, `from` the time from which it counts,
--                        `sleeps` whether any rule lets rooms sleep
--   sleep_scan   string  the number of the last room that `index_sleeping_rooms` has seen
local DECLARED, SLEEP_RULE = base .. 'declared', base .. 'sleep_rule'
local SCORES = { keep = 2 ^ 52, awake = 2 ^ 52 + 1, undeclared = 2 ^ 52 + 2 }

-- How many rooms one call adds to `asleep_since`: heartbeats wait while it runs.
local SCANNED_CHUNK = 250

-- The highest score up to `limit`. Removes the entries of ended registrations, which old data has.
local function highest_score(limit)
  while true do
    local reg, score = unpack(redis.call('ZRANGE', DECLARED, text(limit), 0, 'BYSCORE', 'REV', 'LIMIT', 0, 1, 'WITHSCORES'))
    if not reg then
      return nil
    end
    local server_id, epoch = string.match(reg, '^(.*)@(%d+)$')
    local copy = server_copy(server_id)
    if copy.epoch == epoch and copy.status ~= 'offline' and (copy.serves == '1' or tonumber(score) < SCORES.undeclared) then
      return tonumber(score)
    end
    redis.call('ZREM', DECLARED, reg)
  end
end

local function combine_sleep_rules()
  local ttl = highest_score(SCORES.awake)
  if ttl then
    local before, from = unpack(redis.call('HMGET', SLEEP_RULE, 'ttl', 'from'))
    from = (not before or ttl < tonumber(before)) and text(now) or from
    redis.call('HSET', SLEEP_RULE, 'ttl', text(ttl), 'from', from, 'sleeps', highest_score(SCORES.keep) and '1' or '0')
  end
end

-- Stops expiry until this server has declared its rule, if it serves the shard's type.
local function await_sleep_rule(server_id)
  local copy = server_copy(server_id)
  if copy.serves == '1' and copy.status ~= 'offline' then
    redis.call('ZADD', DECLARED, 'NX', text(SCORES.undeclared), registration(server_id, copy.epoch))
  end
end

local function needs_sleep_rule()
  return redis.call('EXISTS', SLEEP_RULE, base .. 'asleep') > 0 and '1' or '0'
end

-- Corrects a room's entries in the indexes of sleep, and returns the room if it sleeps. In old data,
-- `asleep_since` is incomplete or stale.
local function reindexed(member)
  local room = read_room(id_of(member))
  if room and member_of(room) == member and sleep_of(room) then
    redis.call('ZADD', base .. 'asleep_since', room.since, member)
    return room
  end
  redis.call('ZREM', base .. 'asleep_since', member)
  redis.call('ZREM', base .. 'asleep', member)
end

-- A migration: does one step of indexing the rooms that an older release has put to sleep, if there are any.
local function index_sleeping_rooms()
  local asleep = redis.call('ZCARD', base .. 'asleep')
  if asleep == 0 or asleep <= redis.call('ZCARD', base .. 'asleep_since') then
    return
  end
  local after = redis.call('GET', base .. 'sleep_scan') or '0'
  local members = redis.call('ZRANGEBYSCORE', base .. 'asleep', '(' .. after, '+inf', 'LIMIT', 0, SCANNED_CHUNK)
  for _, member in ipairs(members) do
    local room = reindexed(member)
    if room and sleep_of(room).ttl > 0 then
      drop_note_ttl(room)
    end
  end
  if #members == SCANNED_CHUNK then
    set_for('sleep_scan', string.sub(members[#members], 1, 16), 60000)
  else
    redis.call('DEL', base .. 'sleep_scan')
  end
end

-- One batch of the rooms that have slept for their time, if any, and that time. Only a caller that has declared a rule
-- sends `caller_time`: after a downtime, the rules of the dead servers must not apply before the new ones have declared theirs.
local function overslept_rooms()
  if not call.caller_time or math.abs(now - call.caller_time) > CLOCK_TOLERANCE_MS then
    return
  end
  local ttl, from = unpack(redis.call('HMGET', SLEEP_RULE, 'ttl', 'from'))
  local latest = ttl and now - tonumber(ttl)
  if not latest or tonumber(from) > latest then
    return
  end
  local due = redis.call('ZRANGEBYSCORE', base .. 'asleep_since', '-inf', text(latest), 'LIMIT', 0, EXPIRY_BATCH)
  return due[1] and due, tonumber(ttl)
end

-- A room whose timer is due only waits for a server to wake it, so its time starts again.
local function expire_sleeping_room(room)
  local wakes_at = sleep_of(room).wakes_at
  if wakes_at > 0 and wakes_at <= now then
    change_room(room, { since = text(now) })
  else
    dispose(room, SLEEP_OVER, announce_expiry)
  end
end

local function expire_sleeping_rooms()
  local due, ttl = overslept_rooms()
  -- The shard must have servers, all must have declared their rule, and none may want more than `ttl`.
  if not due or highest_score(SCORES.undeclared) ~= ttl then
    return
  end
  for _, member in ipairs(due) do
    local room = reindexed(member)
    if room and tonumber(room.since) <= now - ttl then
      expire_sleeping_room(room)
    end
  end
end
