-- Retries and probation of rooms, as in `registry/retries.rs` and `registry/probation.rs`. Fields of a room:
--
--   retry_pause, retried_at      its backoff
--   p_lost, p_judged, p_pause    its probation
--   p_release                    the newest release that has tried to restore it during its probation
--   p_runs                       EPOCH:EVIDENCE of its latest runs, oldest first, separated by commas

local function schedule_retry(room, min_ms, max_ms, changes)
  local is_recent = room.retried_at and now - tonumber(room.retried_at) < PAUSE_RESET_MS
  changes.retry_pause = text(math.min(math.max(is_recent and tonumber(room.retry_pause) or 0, min_ms), max_ms))
  return changes
end

-- Lets every server try again. The reason stays until the room runs, so that it does not expire meanwhile.
local function clear_attempts(room, changes)
  changes.f_count, changes.f_tried, changes.f_release = '0', ',', '0'
  change_room(room, changes)
  announce('room:updated', nil, room, '{}')
end

local function no_probation(changes)
  changes.p_lost, changes.p_judged, changes.p_pause, changes.p_runs = false, false, false, false
  changes.p_release = false
  return changes
end

-- For an owner that parks a room before it runs, and gives no reason: see `registry/failures.rs`.
local function interrupt_attempt(room, changes)
  local earlier, last = string.match(room.f_tried, '^(.*,)(%d+),$')
  if last == room.reg and server_status(room.owner).status == 'draining' then
    changes.f_count, changes.f_tried = text(tonumber(room.f_count) - 1), earlier
  else
    schedule_retry(room, RESTORE_PAUSE_MIN_MS, RESTORE_PAUSE_MAX_MS, changes)
  end
end

-- Keeps the last run, the latest reported runs, and the last abort before those.
local function without_old_runs(runs)
  local kept, reported = {}, 0
  for i = #runs, 1, -1 do
    local evidence = tonumber(string.sub(runs[i], -1))
    if evidence ~= RUN_UNKNOWN and (reported < RUNS_KEPT or reported == RUNS_KEPT and evidence == RUN_ABORTED) then
      table.insert(kept, 1, runs[i])
      reported = reported + 1
    elseif i == #runs then
      kept[1] = runs[i]
    end
  end
  return kept
end

-- The room's runs, with the evidence about one of them added.
local function runs_with(room, epoch, evidence)
  local runs = {}
  for known_epoch, known in string.gmatch(room.p_runs, '(%d+):(%d)') do
    if tonumber(known_epoch) == tonumber(epoch) then
      evidence = math.max(evidence, tonumber(known))
    else
      runs[#runs + 1] = known_epoch .. ':' .. known
    end
  end
  runs[#runs + 1] = pad(epoch) .. ':' .. evidence
  table.sort(runs)
  return table.concat(without_old_runs(runs), ',')
end

-- The new state and the changed fields of a room that has lost its server.
local function after_lost_owner(room)
  local changes = {
    p_lost = text(now), p_judged = room.p_judged or room.epoch, p_pause = room.p_pause or '0',
    p_runs = room.p_lost and runs_with(room, room.epoch, RUN_UNKNOWN) or '',
  }
  if room.snap and tonumber(room.f_count or '0') >= ATTEMPTS_MAX then
    return 'parked', schedule_retry(room, RESTORE_PAUSE_MIN_MS, RESTORE_PAUSE_MIN_MS, changes)
  end
  return 'orphaned', changes
end
