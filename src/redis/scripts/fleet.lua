-- What a shard knows about servers, and how it notifies them. `channels.rs` describes the channels.
--
--   loads       hash    registration -> "rooms seats players offers"
--   changed     zset    registrations by the stamp of the last change in `loads`
--   claimants   set     servers that take over rooms without an owner
--   asked       flag    in a large fleet: lasts briefly after claimants were asked
--   claim_round hash    in a large fleet, briefly after a witnessed death: `left`, how many more claimants may be asked
--   audience    string  on a Redis Cluster: "none" while nobody subscribes to all events, else "some" or missing

local servers = {}

-- This shard's copy of a server's record; an empty table if it has none.
local function server_copy(server_id)
  local copy = servers[server_id]
  if not copy then
    copy = read_hash(base .. 'server:' .. server_id) or {}
    servers[server_id] = copy
  end
  return copy
end

-- The same with at least `epoch`, `status` and `node`, which is faster to read.
local statuses = {}
local function server_status(server_id)
  local copy = servers[server_id] or statuses[server_id]
  if not copy then
    local values = redis.call('HMGET', base .. 'server:' .. server_id, 'epoch', 'status', 'node')
    copy = { epoch = values[1], status = values[2], node = values[3] }
    statuses[server_id] = copy
  end
  return copy
end

local function registration(server_id, epoch)
  return server_id .. '@' .. epoch
end

-- Rooms, seats, players and offers of a registration.
local function load_of(reg)
  local sums = redis.call('HMGET', base .. 'count:' .. reg, 'seats', 'players')
  return {
    text(redis.call('ZCARD', base .. 'of:' .. reg)), sums[1] or '0', sums[2] or '0',
    text(redis.call('ZCARD', base .. 'offered:' .. reg)),
  }
end

-- What is still to be added to the counts: seats and players by registration, and the players of the whole shard.
local changed_loads, added_players = {}, 0

local function write_loads()
  for reg, added in pairs(changed_loads) do
    local load = load_of(reg)
    if added.seats ~= 0 or added.players ~= 0 then
      load[2], load[3] = text(load[2] + added.seats), text(load[3] + added.players)
      redis.call('HSET', base .. 'count:' .. reg, 'seats', load[2], 'players', load[3])
    end
    stamp()
    redis.call('HSET', base .. 'loads', reg, table.concat(load, ' '))
    redis.call('ZADD', base .. 'changed', stamp_text, reg)
    changed_loads[reg] = nil
  end
  if added_players ~= 0 then
    redis.call('HINCRBY', base .. 'totals', 'players', text(added_players))
    added_players = 0
  end
end

-- Notes a change of a registration's load. It is written once for all calls of the script.
local function change_load(reg, seats, players)
  local added = changed_loads[reg] or { seats = 0, players = 0 }
  added.seats, added.players = added.seats + seats, added.players + players
  changed_loads[reg], conclude = added, write_loads
end

-- Sends to one node: on its sharded channel if it subscribes to that here, else on the plain one with this suffix.
local function send_to_node(node, suffix, json)
  local channel = call.channel .. ':' .. node
  local sharded = call.cluster and channel .. ':{' .. call.shard .. '}'
  -- An ACL may forbid either command.
  local is_sent = sharded and (redis.pcall('PUBSUB', 'SHARDNUMSUB', sharded)[2] or 0) > 0
    and type(redis.pcall('SPUBLISH', sharded, json)) == 'number'
  if not is_sent then
    redis.call('PUBLISH', channel .. suffix, json)
  end
end

-- By room id: the servers that owned the room or took part in its migration during this script.
local parties = {}

local function note_parties(room)
  local noted = parties[room.id] or {}
  parties[room.id] = noted
  if room.owner then
    noted[room.owner] = true
  end
  if room.mig_to then
    noted[room.mig_from], noted[room.mig_to] = true, true
  end
  return noted
end

local audience
local function has_audience()
  audience = audience or call.cluster and redis.call('GET', base .. 'audience') or 'some'
  return audience == 'some'
end

local function announce_to_all(kind, server_id, room, payload)
  local json = event(kind, server_id, room.id, payload)
  if has_audience() then
    publish_to_all(json)
  end
  return json
end

-- Announces a change of a room to the servers that it concerns.
local function announce(kind, server_id, room, payload)
  local json, told = announce_to_all(kind, server_id, room, payload), {}
  for party in pairs(note_parties(room)) do
    local node = server_status(party).node
    if node and not told[node] then
      told[node] = true
      send_to_node(node, ':rooms', json)
    end
  end
end

-- The same for what the operators' journal lists: in a small fleet every server gets it.
local function announce_widely(kind, server_id, room, payload)
  if call.large_fleet then
    announce(kind, server_id, room, payload)
  else
    publish_to_fleet(announce_to_all(kind, server_id, room, payload))
  end
end

-- Announces that a room has expired. It may concern no server, so in a large fleet the caller gets the event, to log it.
local function announce_expiry(kind, server_id, room, payload)
  if call.large_fleet and not room.owner then
    send_to_node(call.caller_node, ':rooms', announce_to_all(kind, server_id, room, payload))
  else
    announce_widely(kind, server_id, room, payload)
  end
end

-- Whether a sleeping room has a timer that is due.
local function has_due_rooms()
  return redis.call('ZCOUNT', base .. 'wakes', '-inf', now_text) > 0
end

-- How many servers to ask now for claims of the rooms that have no owner.
local function servers_to_ask()
  local orphans = redis.call('ZCARD', base .. 'orphaned') + redis.call('ZCARD', base .. 'lost')
  if orphans == 0 then
    -- Few: parked rooms may wait for a day until a server has capacity.
    return (redis.call('EXISTS', base .. 'parked') == 1 or has_due_rooms()) and 4 or 0
  elseif not call.large_fleet then
    return redis.call('SCARD', base .. 'claimants')
  elseif lasts('asked') then
    -- Hundreds of servers that claim at once would hold up the heartbeats.
    return 0
  end
  expire_in('asked', 400)
  -- If a few rooms are left after SHARE_MS, most servers may be full.
  local is_stalled = orphans < 64 and redis.call('ZCOUNT', base .. 'orphaned', '-inf', text(now - SHARE_MS)) > 0
  return is_stalled and 32 or 8
end

local function ask_claimants(count)
  if count == 0 then
    return
  end
  for _, server_id in ipairs(redis.call('SRANDMEMBER', base .. 'claimants', count)) do
    local copy = server_copy(server_id)
    if copy.status == 'online' then
      send_to_node(copy.node, ':rooms', 'claim')
    else
      redis.call('SREM', base .. 'claimants', server_id)
    end
  end
end

local function ask_for_claims()
  ask_claimants(servers_to_ask())
end

-- After a witnessed death no room waits for a tick. A large fleet still has only a few servers claim at a time: each one
-- that has its share asks the next, for a second and a limited number of times.
local function start_claim_round()
  if call.large_fleet then
    redis.call('ZREM', EXPIRIES, 'asked')
    redis.call('HSET', base .. 'claim_round', 'left', text(64 + redis.call('ZCARD', base .. 'orphaned')))
    expire_in('claim_round', 1000)
  end
  ask_for_claims()
end

-- Called after each claim in a large fleet, with the number of rooms that it took.
local function pass_claims_on(taken)
  if redis.call('EXISTS', base .. 'claim_round') == 0 then
    return
  elseif taken > 0 then
    -- Players wait for these rooms at servers that get no events about them.
    publish_to_fleet(event('roomraft:claimed', call.caller, nil, '{}'))
  elseif redis.call('EXISTS', base .. 'orphaned') == 1 and redis.call('HINCRBY', base .. 'claim_round', 'left', -1) >= 0 then
    ask_claimants(1)
  end
end
