-- Builds the indexes `space` and `locked_space`, and says whether lists may use them.
--
--   space_indexing   string  while they are rebuilt: the number of the last room that was looked at
--
-- Old data lacks them, and servers of 0.1.11 leave them as they are. Such a server drops the clock's SPACE_MARK whenever
-- it creates, claims, locks or unlocks a room, or frees or adds a seat in a room with an owner. So while the mark lasts, no
-- room is missing. It may drain a server or change a room without an owner and keep the mark, which is why the indexes do
-- not depend on the owner's status, and have no room without one.
local SPACE, LOCKED_SPACE, SPACE_CURSOR = base .. 'space', base .. 'locked_space', base .. 'space_indexing'

local function is_space_indexed()
  local clock, after = unpack(redis.call('MGET', base .. 'clock', SPACE_CURSOR))
  -- Each open room has space, so the counts show an index that was evicted.
  return has_space_mark(clock) and not after and redis.call('ZCARD', SPACE) >= redis.call('ZCARD', base .. 'open')
end

-- This step reads no room, since a server of 0.1.11 may drop the mark again before each tick.
local function restart_space_index(clock)
  redis.call('DEL', SPACE, LOCKED_SPACE, SPACE_CURSOR)
  set_shard_clock(clock, text(tonumber(clock)), SPACE_MARK)
  if redis.call('EXISTS', base .. 'rooms') == 1 then
    redis.call('SET', SPACE_CURSOR, '0')
  end
end

local function index_space_after(after)
  local members = redis.call('ZRANGEBYSCORE', base .. 'rooms', '(' .. after, '+inf', 'LIMIT', 0, INDEXED_CHUNK)
  for _, member in ipairs(members) do
    local room = read_room(id_of(member))
    if not room or member_of(room) ~= member then
      -- Its record was evicted. If it stayed open, the counts would ask for one rebuild after another.
      redis.call('ZREM', base .. 'open', member)
    else
      local index = space_index(room)
      if index then
        redis.call('ZADD', base .. index, room.number, member)
      end
    end
  end
  if #members == INDEXED_CHUNK then
    redis.call('SET', SPACE_CURSOR, string.sub(members[#members], 1, 16))
  else
    redis.call('DEL', SPACE_CURSOR)
  end
end

-- Does one step of rebuilding each index that needs it.
local function repair_indexes()
  -- SPACE_MARK implies the mark that this sets.
  repair_attributes()
  local clock, after = unpack(redis.call('MGET', base .. 'clock', SPACE_CURSOR))
  if has_space_mark(clock) and after then
    index_space_after(after)
  elseif not is_space_indexed() then
    restart_space_index(clock)
  end
end
