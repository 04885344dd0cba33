-- Summarizes a shard's rooms without an owner, like `registry/survey.rs`. `rooms.lua` describes the indexes.
--
-- The script writes nothing. It lacks the flags `allow-oom` and `no-writes` so that it fails whenever a save would.

local any_room

local function field_of(room_id, name)
  return redis.call('HGET', base .. 'room:' .. room_id, name) or ''
end

local function add(group, room_id, waited_ms)
  any_room = any_room or room_id
  group.waited_ms = math.max(group.waited_ms, waited_ms)
  if #group.named < ROOMS_NAMED_MAX then
    group.named[#group.named + 1] = room_id
  end
end

-- Groups the rooms of an index up to the score `last`. Waiting times count until `time`. If `failed` is given, rooms with
-- a restore error go there instead.
local function group_of(index, last, time, failed)
  local group = { count = redis.call('ZCOUNT', base .. index, '-inf', last), named = {}, waited_ms = 0 }
  if group.count == 0 then
    return group
  end
  local limit = failed and SURVEYED_MAX or ROOMS_NAMED_MAX
  local entries = redis.call('ZRANGEBYSCORE', base .. index, '-inf', last, 'WITHSCORES', 'LIMIT', 0, limit)
  for i = 1, #entries, 2 do
    local room_id = string.sub(entries[i], 17)
    if failed and field_of(room_id, 'f_reason') ~= '' then
      group.count, failed.count = group.count - 1, failed.count + 1
      add(failed, room_id, 0)
    else
      add(group, room_id, time - tonumber(entries[i + 1]))
    end
  end
  return group
end

local failed = group_of('failed', '+inf', 0)
local groups = {
  failed, group_of('orphaned', '+inf', now, failed), group_of('parked', '+inf', now, failed),
  group_of('asleep', '+inf', 0), group_of('wakes', text(now), now),
}
local reply = { 'OK', any_room and field_of(any_room, 'type') or '' }
reply[3] = failed.named[1] and field_of(failed.named[1], 'f_reason') or ''
for _, group in ipairs(groups) do
  reply[#reply + 1] = { text(group.count), group.named, text(group.waited_ms) }
end
return reply
