-- Returns the number in the field ARGV[1] of `growth`, or 0. It also writes, because `WAIT` covers only what precedes its
-- connection's last write.
redis.call('HINCRBY', KEYS[1] .. 'growth', 'waits', 1)
return redis.call('HGET', KEYS[1] .. 'growth', ARGV[1]) or '0'
