-- Counts the probes of the node ARGV[1] in this slot, and keeps the count for ARGV[2] ms. See `probes.rs`.
--
-- A count that has not passed ARGV[3] shows a loss. The node then reports it:
--   lost_history   the latest time at which any node knows that the lost history went on; ARGV[4] for this node
--   recovering     exists for ARGV[5] ms
local key, history, recovering = KEYS[1] .. 'probe:' .. ARGV[1], KEYS[1] .. 'lost_history', KEYS[1] .. 'recovering'
local count = redis.call('HINCRBY', key, 'count', 1)
redis.call('PEXPIRE', key, ARGV[2])
local lasted_until = redis.call('GET', history) or '0'
if count <= tonumber(ARGV[3]) then
  lasted_until = tonumber(lasted_until) < tonumber(ARGV[4]) and ARGV[4] or lasted_until
  redis.call('SET', history, lasted_until)
  redis.call('SET', recovering, '1', 'PX', ARGV[5])
end
local time = redis.call('TIME')
return { count, time[1] * 1000 + math.floor(time[2] / 1000), tonumber(lasted_until), redis.call('EXISTS', recovering) }
