-- Raises the number of shards for each room type, in the slot of the servers' records. `servers.lua` describes the keys.
-- Each step checks that the count may be raised: 'check' does nothing else, 'raise' stores the count, and 'settle'
-- records that all named rooms are in their homes.

local function check_count(count)
  if not count then
    invalid('this Redis has no registry with that prefix: use the settings of the servers')
  elseif call.shard_count < count then
    invalid('the registry has ' .. count .. ' shards per room type, and that number cannot be lowered')
  elseif call.shard_count % count ~= 0 then
    invalid('the registry has ' .. count .. ' shards per room type: give a multiple of ' .. count)
  end
end

local function change_count()
  local count = tonumber(redis.call('GET', base .. 'shards_per_type') or '')
  local server_ids = redis.call('ZRANGEBYSCORE', base .. 'leases', text(now), '+inf')
  check_count(count)
  if call.step == 'raise' and count < call.shard_count then
    redis.call('SET', base .. 'settled_shards', text(count), 'NX')
    redis.call('SET', base .. 'shards_per_type', text(call.shard_count))
    publish_to_fleet('shards ' .. text(call.shard_count))
  elseif call.step == 'settle' and count == call.shard_count then
    redis.call('DEL', base .. 'settled_shards')
  end
  for _, shard in ipairs(call.shards) do
    redis.call('SADD', base .. 'shards', shard)
  end
  return { 'OK', text(count), redis.call('SMEMBERS', base .. 'shards'), server_ids }
end
