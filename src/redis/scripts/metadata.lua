-- Compares metadata values, which are stored as JSON texts. `model/numbers.rs` has the same rule.

local function as_integer(number)
  local digits = string.match(number, '^(-?%d+)%.0$')
  if digits and math.abs(tonumber(digits)) <= SAFE_INTEGER_MAX then
    return digits == '-0' and '0' or digits
  end
end

-- A form for comparisons, with `3` for `3.0` outside strings. Decoding would round large integers.
local function comparable(json)
  if not string.find(json, '.0', 1, true) then
    return json
  end
  -- Escaped quotes are hidden meanwhile, as a byte that JSON texts never contain.
  local masked = string.gsub(json, '\\.', { ['\\"'] = '\1' })
  local rewritten = string.gsub(masked, '([^"]*)("?[^"]*"?)', function(outside, quoted)
    return string.gsub(outside, '[-+%d.e]+', as_integer) .. quoted
  end)
  return (string.gsub(rewritten, '\1', '\\"'))
end

local function is_equivalent(stored, wanted)
  return stored == wanted or (stored ~= nil and comparable(stored) == comparable(wanted))
end
