-- One idempotency key: stores the text in `attachment` unless an earlier one wins. See `registry/idempotency.rs`.
local key = base .. 'entry'
local entry = read_hash(key) or {}
local new = { final = call.is_final and '1' or '0', text = attachment }

if tonumber(entry.deadline or '0') <= now then
  new.deadline = text(now + KEY_KEPT_MS)
  write_hash(key, entry, new)
  expire_in('entry', KEY_KEPT_MS)
elseif call.is_final and entry.final == '0' then
  write_hash(key, entry, new)
end
return { 'OK', entry.final, entry.text }
