extends RefCounted
# Sizes the player's input buffer at the room. Late inputs fill it, and slower steps empty it.

# A room always lets so many inputs wait.
const BUFFER_MIN := 2
const BUFFER_MS_MAX := 200.0
# A buffer that was not needed for this long shrinks, and is gone after as long again.
const HOLD_MS := 8_000.0
# How much longer a step takes for each input too many that waits at the room.
const SLOWDOWN := 0.05

# How many inputs the room may keep waiting.
var buffer_max := BUFFER_MIN
# The limit while the game is slow: its late inputs must not fill more than the network has needed.
var needed_count := BUFFER_MIN
# How many wait within that limit, if it is above the minimum.
var buffered_count := 0
# The length of a step, in ticks.
var step_ticks := 1.0

var _has_run_low := false
# When late inputs last refilled a buffer that had run low.
var _needed_at := -INF


# The game allows the round trip to be `spare_ms` longer. Its rewind covers no more.
func on_report(waiting: int, tick_ms: float, now: float, spare_ms: float, is_slow: bool) -> void:
	var allowed := minf(BUFFER_MIN + spare_ms / tick_ms, BUFFER_MS_MAX / tick_ms)
	buffer_max = maxi(roundi(allowed), BUFFER_MIN)
	var may_grow := buffer_max > BUFFER_MIN
	buffered_count = mini(waiting, buffer_max) if may_grow else 0
	_has_run_low = not is_slow and (_has_run_low or waiting < BUFFER_MIN)
	# Jitter fills only the minimum.
	if waiting > BUFFER_MIN and _has_run_low:
		_needed_at = now
		_has_run_low = false
	var share := minf(2.0 - (now - _needed_at) / HOLD_MS, 1.0)
	var wanted := maxf(buffer_max * share, 1.0) if may_grow else 1.0
	needed_count = maxi(ceili(wanted), BUFFER_MIN)
	step_ticks = 1.0 + SLOWDOWN * maxf(waiting - wanted, 0.0)
