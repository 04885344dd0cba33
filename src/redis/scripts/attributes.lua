-- An index of the open rooms by their attributes. `registry/attributes.rs` describes its terms.
--
--   attributes   zset    a member is a term, then the room's member of `open`; all scores are 0
--   indexing     string  while the index is rebuilt: the number of the last room that was added
--
-- In old data the index is missing or stale. Therefore it is used only while the shard's clock
-- has CLOCK_MARK, which that data lacks, and while it has as many rooms as `open`. Otherwise joins read `open`, and the
-- index is rebuilt.
local ATTRIBUTES = base .. 'attributes'

-- A term begins with a letter for its kind. Each open room is also listed once under ANY_ROOM, to count them.
local COMBINATION, ATTRIBUTE, UNINDEXED, ANY_ROOM = 'c', 'a', 'u', 'r'

-- 48 bits, so that sums of a few are exact.
local function hash_of(value)
  return tonumber(string.sub(redis.sha1hex(value), 1, 12), 16)
end

-- Nil if there are too many.
local function attribute_hashes(meta)
  local hashes = {}
  for key, value in pairs(meta) do
    if #hashes == INDEXED_MAX then
      return nil
    end
    hashes[#hashes + 1] = hash_of(key .. '=' .. comparable(value))
  end
  return hashes
end

-- The kind of a room's terms, and their hashes.
local function terms_of(meta)
  local hashes = attribute_hashes(meta)
  if not hashes then
    return UNINDEXED, { 0 }
  elseif #hashes > COMBINED_MAX then
    return ATTRIBUTE, hashes
  end
  local sums = {}
  for _, hash in ipairs(hashes) do
    for i = 1, #sums do
      sums[#sums + 1] = sums[i] + hash
    end
    sums[#sums + 1] = hash
  end
  return COMBINATION, sums
end

-- `scope` is the hash of the name of an index of open rooms: `open` or `open:REG`.
local function term(kind, scope, hash)
  return kind .. pad(text(scope + hash))
end

local function entries_of(member, reg, meta) -- rare
  local entries, kind, hashes = { ANY_ROOM .. member }, terms_of(cjson.decode(meta))
  for _, scope in ipairs({ hash_of('open'), hash_of('open:' .. reg) }) do
    for _, hash in ipairs(hashes) do
      entries[#entries + 1] = term(kind, scope, hash) .. member
    end
  end
  return entries
end

-- Adds the entries of a room that opens on the registration `reg`.
local function add_attributes(member, reg, meta)
  if meta == '{}' then
    return redis.call('ZADD', ATTRIBUTES, '0', ANY_ROOM .. member)
  end
  local scored = {}
  for i, entry in ipairs(entries_of(member, reg, meta)) do
    scored[2 * i - 1], scored[2 * i] = '0', entry
  end
  redis.call('ZADD', ATTRIBUTES, unpack(scored))
end

local function remove_attributes(member, reg, meta)
  if meta == '{}' then
    return redis.call('ZREM', ATTRIBUTES, ANY_ROOM .. member)
  end
  redis.call('ZREM', ATTRIBUTES, unpack(entries_of(member, reg, meta)))
end

-- What decides a room's entries: its registration and its metadata. Nothing unless it is open.
local function listing_of(room)
  if room.standing == 'open' then
    return registration(room.owner, room.reg), room.meta
  end
end

local function index_attributes(member, old_reg, old_meta, reg, meta)
  if old_reg == reg and old_meta == meta then
    return
  end
  if old_reg then
    remove_attributes(member, old_reg, old_meta)
  end
  if reg then
    add_attributes(member, reg, meta)
  end
end

local function count_under(prefix)
  return redis.call('ZLEXCOUNT', ATTRIBUTES, '[' .. prefix, '[' .. prefix .. '\255')
end

local function is_index_complete()
  return is_marked(redis.call('GET', base .. 'clock')) and count_under(ANY_ROOM) == redis.call('ZCARD', base .. 'open')
end
