-- Reads from a shard.

local function room()
  local found = read_room(call.room)
  if not found and call.named then
    -- A name key leads here: the shard may have lost the room, and its list of unused ids too.
    redis.call('ZADD', base .. 'unused', 'NX', now_text, call.room)
  end
  return { 'OK', record(found or {}) }
end

local function records_of(list)
  for i, found in ipairs(list) do
    list[i] = record(found)
  end
  return list
end

-- The oldest room that accepts players, in any of these indexes of open rooms.
local function oldest_in(names)
  while true do
    local oldest, oldest_number, oldest_key
    for _, name in ipairs(names) do
      local first = redis.call('ZRANGE', base .. name, '0', '0')[1]
      local number = first and tonumber(string.sub(first, 1, 16))
      if first and (not oldest or number < oldest_number) then
        oldest, oldest_number, oldest_key = first, number, base .. name
      end
    end
    local found = oldest and read_room(id_of(oldest))
    if not oldest or found and standing_of(found) == 'open' then
      return found
    elseif found then
      relist(found)
    end
    redis.call('ZREM', oldest_key, oldest)
  end
end

-- The oldest open room, and that of each group of servers.
local function oldest_open()
  local list = { oldest_in({ 'open' }) }
  for _, group in ipairs(call.groups) do
    local names = {}
    for i, server_id in ipairs(group) do
      names[i] = 'open:' .. registration(server_id, server_status(server_id).epoch or '0')
    end
    list[#list + 1] = oldest_in(names)
  end
  return { 'OK', records_of(list) }
end

local function index_of_server()
  local copy = server_copy(call.server)
  local reg = registration(call.server, copy.epoch or '0')
  if not call.offered and copy.epoch and copy.status ~= 'offline' then
    -- Data of format 5 has no `loads`. Each server lists its rooms regularly, which repairs its entry.
    if (redis.call('HGET', base .. 'loads', reg) or '0 0 0 0') ~= table.concat(load_of(reg), ' ') then
      change_load(reg, 0, 0)
    end
  end
  return (call.offered and 'offered:' or 'of:') .. reg
end

-- Lists rooms without a snapshot if its key was evicted or deleted, so that their owner saves them again. Takes one
-- command while all are there.
local function hide_lost_snapshots(list)
  local saved, keys = {}, {}
  for _, found in ipairs(list) do
    if found.snap then
      saved[#saved + 1], keys[#keys + 1] = found, base .. 'snap:' .. found.id
    end
  end
  if #keys > 0 and redis.call('EXISTS', unpack(keys)) < #keys then
    for i, key in ipairs(keys) do
      if redis.call('EXISTS', key) == 0 then
        saved[i].snap = nil
      end
    end
  end
end

local function chunk_of(index)
  return redis.call('ZRANGEBYSCORE', base .. index, '(' .. (call.after or '-1'), '+inf', 'LIMIT', 0, call.limit)
end

-- The indexes of rooms without an owner are ordered by time, so each chunk reads them whole, up to this size.
local OWNERLESS_MAX = 1000

-- A chunk of the awake rooms that have no owner or are in one of these indexes; nil if too many have no owner.
local function chunk_with_ownerless(indexes)
  local left, after, is_found = OWNERLESS_MAX, tonumber(call.after or '-1'), {}
  for _, index in ipairs({ 'orphaned', 'parked', 'failed', 'lost' }) do
    local count = redis.call('ZCARD', base .. index)
    left = left - count
    if left < 0 then
      return nil
    end
    for _, member in ipairs(count > 0 and redis.call('ZRANGE', base .. index, 0, count - 1) or {}) do
      is_found[member] = tonumber(string.sub(member, 1, 16)) > after or nil
    end
  end
  for _, index in ipairs(indexes) do
    for _, member in ipairs(chunk_of(index)) do
      is_found[member] = true
    end
  end
  local members = {}
  for member in pairs(is_found) do
    members[#members + 1] = member
  end
  table.sort(members)
  return { unpack(members, 1, math.min(#members, call.limit)) }
end

local SPACE_INDEXES = { space = { 'space', 'locked_space' }, unlocked_space = { 'space' } }

-- Up to `call.limit` members after the room number `call.after`, oldest first. They are those of a server, or offered to
-- it, or else include those that `call.among` names: see `Among` in `listing.rs`.
local function next_members()
  if call.server then
    return chunk_of(index_of_server())
  elseif call.among == 'asleep' then
    return chunk_of('asleep')
  end
  local space = SPACE_INDEXES[call.among]
  local indexes = call.among == 'ownerless' and {} or space and is_space_indexed() and space
  return indexes and chunk_with_ownerless(indexes) or chunk_of('rooms')
end

-- The next call's `after`; empty at the end.
local function cursor_of(members)
  return #members == call.limit and string.sub(members[#members], 1, 16) or ''
end

local function read_members(members)
  local list = {}
  for _, member in ipairs(members) do
    local room = read_room(id_of(member))
    if room and member_of(room) == member then
      list[#list + 1] = room
    else
      -- A server of 0.1.11 may have left it there.
      redis.call('ZREM', SPACE, member)
      redis.call('ZREM', LOCKED_SPACE, member)
    end
  end
  return list
end

local function rooms()
  local members = next_members()
  local list = read_members(members)
  if call.server and not call.offered then
    hide_lost_snapshots(list)
  end
  return { 'OK', records_of(list), cursor_of(members) }
end

-- The same chunk without its records, from which the caller chooses some for `chosen_rooms`.
local function room_members()
  local members = next_members()
  return { 'OK', members, cursor_of(members) }
end

local function chosen_rooms()
  return { 'OK', records_of(read_members(call.members)) }
end

-- Rooms, seats, players and offers of each registration.
local function counts()
  local list = {}
  for _, reg in ipairs(call.registrations) do
    list[#list + 1] = load_of(reg)
  end
  return { 'OK', list }
end

-- The shard's stamp, and the registrations whose load has changed after `call.since`, each with its load.
local function loads()
  local list, regs = {}, redis.call('ZRANGEBYSCORE', base .. 'changed', '(' .. call.since, '+inf')
  -- `unpack` fails on long lists.
  for first = 1, #regs, 1000 do
    for i, load in ipairs(redis.call('HMGET', base .. 'loads', unpack(regs, first, math.min(first + 999, #regs)))) do
      list[#list + 1] = (load or '0 0 0 0') .. ' ' .. regs[first + i - 1]
    end
  end
  return { 'OK', redis.call('GET', base .. 'clock') or '0', list }
end

-- The registrations that have had rooms here and are not swept.
local function registrations()
  return { 'OK', redis.call('HKEYS', base .. 'loads') }
end

-- How many rooms a registration has up to a room number: that room and the older ones.
local function older()
  return { 'OK', text(redis.call('ZCOUNT', base .. 'of:' .. call.registration, '-inf', call.number)) }
end

local function totals()
  local players = redis.call('HGET', base .. 'totals', 'players') or '0'
  local rooms, failed = redis.call('ZCARD', base .. 'rooms'), redis.call('ZCARD', base .. 'failed')
  return { 'OK', text(rooms + redis.call('ZCARD', base .. 'asleep')), text(failed), players }
end

local function count_asleep()
  return { 'OK', text(redis.call('ZCARD', base .. 'asleep')) }
end

-- "some" lasts longer and is never replaced, so a report that is out of date cannot silence a new subscriber.
local function set_audience()
  if call.audience == 'some' then
    set_for('audience', 'some', 15000)
  elseif call.audience == 'none' and redis.call('GET', base .. 'audience') ~= 'some' then
    set_for('audience', 'none', 5000)
  end
  return { 'OK' }
end

-- Takes ids off the list of the unused ones, for the caller to free them, once none of their reservations is so young that
-- a room may be on its way.
local function unused_names()
  local names = redis.call('ZRANGEBYSCORE', base .. 'unused', '-inf', text(now - call.naming_ms), 'LIMIT', 0, 500)
  local free = {}
  for _, name in ipairs(names) do
    redis.call('ZREM', base .. 'unused', name)
    if redis.call('EXISTS', room_key(name)) == 0 then
      free[#free + 1] = name
    end
  end
  return free
end

-- The entries of the outbox that nobody has forwarded in time. The caller gets as long again.
local function overdue_outbox()
  local entries = redis.call('ZRANGEBYSCORE', base .. 'outbox', '-inf', text(now - CALL_CLAIM_MS), 'LIMIT', 0, 250)
  for _, entry in ipairs(entries) do
    add_to_outbox(entry)
  end
  return entries
end

-- Whether the caller has an outdated shard count, or must finish a departure: see `growth.lua`.
local function must_catch_up()
  local count, departure = unpack(redis.call('HMGET', base .. 'growth', 'count', 'departure'))
  return (departure or count and tonumber(count) > call.shard_count) and '1' or '0'
end

-- Like every script, it handles the passed deadlines first.
local function tick()
  sweep_keys(500)
  ask_for_claims()
  repair_indexes()
  set_audience()
  index_sleeping_rooms()
  return { 'OK', unused_names(), needs_sleep_rule(), overdue_outbox(), must_catch_up() }
end

local function forwarded()
  redis.call('ZREM', base .. 'outbox', unpack(call.entries))
  return { 'OK' }
end

local function needs_rule()
  return { 'OK', needs_sleep_rule() }
end

local function claim_round()
  start_claim_round()
  return { 'OK' }
end

-- The players with a seat in a room, joined or away.
local function players()
  local list = {}
  for _, entry in ipairs(seats_of({ id = call.room })) do
    if entry.seat.state ~= 'h' then
      list[#list + 1] = entry.seat.player
    end
  end
  return { 'OK', list }
end

-- The rooms in which a player has a seat, joined or away.
local function rooms_of_player()
  local hash, list = redis.sha1hex(call.player), {}
  for _, member in ipairs(redis.call('ZRANGEBYLEX', base .. 'seated', '[' .. hash, '[' .. hash .. '\255')) do
    local room_id = string.sub(member, 73)
    local seat = read_seat(room_id, string.sub(member, 41, 72))
    -- A server of 0.1.11 frees a seat without removing it here.
    if seat and seat.state ~= 'h' then
      list[#list + 1] = room_id
    end
  end
  return { 'OK', list }
end

-- The seats of a room, each as its id, a space and its stored text.
local function seats()
  local list = {}
  for _, entry in ipairs(seats_of({ id = call.room })) do
    list[#list + 1] = entry.id .. ' ' .. pack_seat(entry.seat)
  end
  return { 'OK', list }
end

if call.caller_time and overslept_rooms() then
  table.insert(preparations, expire_sleeping_rooms)
end
