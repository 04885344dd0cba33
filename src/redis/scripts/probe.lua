-- Counts the probes of the node ARGV[1] in this slot, and keeps the count for ARGV[2] ms. See `probes.rs`.
--
-- A count that has not passed ARGV[3] shows a loss. The key `recovering` then tells all nodes so, for ARGV[4] ms.
local key, recovering = KEYS[1] .. 'probe:' .. ARGV[1], KEYS[1] .. 'recovering'
local count = redis.call('HINCRBY', key, 'count', 1)
redis.call('PEXPIRE', key, ARGV[2])
if count <= tonumber(ARGV[3]) then
  redis.call('SET', recovering, '1', 'PX', ARGV[4])
end
return { count, redis.call('EXISTS', recovering) }
