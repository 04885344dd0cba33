-- Counts the probes of the node ARGV[1] in this slot, and keeps the count for ARGV[2] ms. See `probes.rs`.
--
-- ARGV[3] and ARGV[4] are the count and the time of that node's last probe. The key `lost_history` has the latest time
-- at which any node has probed a history that Redis has lost since.
local key, mark = KEYS[1] .. 'probe:' .. ARGV[1], KEYS[1] .. 'lost_history'
local count = redis.call('HINCRBY', key, 'count', 1)
redis.call('PEXPIRE', key, ARGV[2])
local lasted_until = tonumber(redis.call('GET', mark) or '0')
if count <= tonumber(ARGV[3]) and lasted_until < tonumber(ARGV[4]) then
  redis.call('SET', mark, ARGV[4])
  lasted_until = tonumber(ARGV[4])
end
local time = redis.call('TIME')
return { count, time[1] * 1000 + math.floor(time[2] / 1000), lasted_until }
