-- One lock. Its hash is kept for FENCE_MS after the lock ends, so that the next token is larger even if Redis's
-- clock was set back by that much.

local lock = read_hash(base .. 'lock') or {}
local held = lock.deadline and tonumber(lock.deadline) > now

local function hold(changes, ttl_ms)
  changes.deadline = text(now + ttl_ms)
  write_hash(base .. 'lock', lock, changes)
  expire_in('lock', ttl_ms + FENCE_MS)
end

local function acquire()
  if held and lock.by ~= call.by then
    reject('LockHeld')
  elseif not held then
    local token = math.max(tonumber(lock.token or '0') + 1, now_us)
    hold({ token = text(token), by = call.by }, call.ttl_ms)
  end
  return { 'OK', lock.token }
end

local function release()
  if held and lock.token == call.token then
    write_hash(base .. 'lock', lock, { deadline = '0', freed_by = call.by })
    expire_in('lock', FENCE_MS)
  elseif lock.freed_by ~= call.by then
    reject('LockNotHeld')
  end
  return { 'OK' }
end

local function extend()
  if not held or lock.token ~= call.token then
    reject('LockNotHeld')
  end
  hold({}, call.ttl_ms)
  return { 'OK' }
end

-- Token and remaining time; 0 and 0 where nobody has it.
local function holder()
  if not held then
    return { 'OK', '0', '0' }
  end
  return { 'OK', lock.token, text(tonumber(lock.deadline) - now) }
end
