-- The list of the key prefixes that no tick visits: those of locks, idempotency keys and endings. See `sweeps.rs`.
--
--   due      zset    prefixes by the time of their next sweep
--   taken    zset    prefixes that an adapter is sweeping, by the time when another one may take over
local TAKEN_MS = 60000

-- `call.due` has pairs of a prefix and the time until its sweep. The sweeps of `call.swept` are over.
local function schedule()
  for _, entry in ipairs(call.due) do
    redis.call('ZADD', base .. 'due', 'LT', text(real_now() + entry[2]), entry[1])
  end
  for _, prefix in ipairs(call.swept) do
    redis.call('ZREM', base .. 'taken', prefix)
  end
  return { 'OK' }
end

-- Replies with the prefixes that the caller is to sweep.
local function take_due()
  local time, prefixes = real_now(), {}
  for _, index in ipairs({ 'taken', 'due' }) do
    for _, prefix in ipairs(redis.call('ZRANGEBYSCORE', base .. index, '-inf', text(time), 'LIMIT', 0, call.limit)) do
      redis.call('ZREM', base .. index, prefix)
      redis.call('ZADD', base .. 'taken', text(time + TAKEN_MS), prefix)
      prefixes[#prefixes + 1] = prefix
    end
  end
  return { 'OK', prefixes }
end

-- Runs in the slot of such a prefix. Replies with the time until its next deadline, as a list of one or none.
local function sweep_prefix()
  sweep_keys(500)
  local deadline = redis.call('ZRANGE', EXPIRIES, 0, 0, 'WITHSCORES')[2]
  return { 'OK', { deadline and text(math.max(tonumber(deadline) - real_now(), 0)) } }
end
