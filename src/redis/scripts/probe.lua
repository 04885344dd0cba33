-- Counts the probes of `call.node` in this slot, and keeps the count for `call.kept_ms`. See `probes.rs`.
--
-- A count that has not passed `call.count` shows a loss. The flag `recovering` then tells all nodes so, for
-- `call.recovery_ms`.
local counter = 'probe:' .. call.node
local count = redis.call('HINCRBY', base .. counter, 'count', 1)
expire_in(counter, call.kept_ms)
if count <= call.count then
  expire_in('recovering', call.recovery_ms)
end
return { count, lasts('recovering') and 1 or 0 }
