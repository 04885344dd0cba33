extends RefCounted
# Follows the room's ticks by the times at which they arrive.

# A state that is early shows the true delay of the network, and a late one may be an exception.
const EARLY_WEIGHT := 0.2
const LATE_WEIGHT := 0.05
const ROUND_TRIP_WEIGHT := 0.1
# Beyond this, the room has stood still.
const STANDSTILL_MS := 1_000.0
# A state that is later than this was held up, or follows a pause of the room.
const JITTER_MS := 25.0
# States that were held up arrive together. After a pause, so many are equally late, for so long.
const SHIFT_COUNT := 3
const SHIFT_MS := 60.0
# The adaptive delay covers the longest wait for a state with a margin, and falls by 5 ms a second.
const DELAY_MIN_MS := 100.0
const DELAY_MAX_MS := 200.0
const DELAY_MARGIN_MS := 10.0
const DELAY_FALL := 0.005
# A longer frame makes states and inputs late on any network, until their reports are back.
const SLOW_FRAME_MS := 75.0
const AFTER_SLOW_FRAME_MS := 500.0

# Ticks a second; 0 before the first tick.
var rate := 0
var round_trip_ms := NAN
# Counts the times at which the room's ticks did not go on from the earlier ones.
var era := 0
var adaptive_delay_ms := DELAY_MIN_MS

var _tick := 0
# When tick 0 would have arrived.
var _origin_ms := NAN
# The latest states, if they are equally late.
var _shift := {}
# When the last frame was drawn, or else when the first tick came.
var _frame_at := NAN
var _slow_frame_at := -INF


func tick_ms() -> float:
	return 1_000.0 / rate


# The next tick starts a new era.
func restart() -> void:
	_origin_ms = NAN


func on_tick(tick: int, tick_rate: int, now: float) -> void:
	if is_nan(_frame_at):
		_frame_at = now
	var sample := now - tick * 1_000.0 / tick_rate
	var late_ms := sample - _origin_ms
	if is_nan(late_ms) or absf(late_ms) > STANDSTILL_MS or tick < _tick or tick_rate != rate:
		_origin_ms = sample
		_shift = {}
		era += 1
	elif tick > _tick:
		_adapt_delay((tick - _tick) * tick_ms(), 0.0 if is_game_slow(now) else late_ms)
		var correction := minf(late_ms, JITTER_MS) * (EARLY_WEIGHT if late_ms < 0 else LATE_WEIGHT)
		_origin_ms = sample if _has_shifted(sample, late_ms, now) else sample - late_ms + correction
	_tick = tick
	rate = tick_rate


func on_frame(now: float, previous_at := _frame_at) -> void:
	if now - previous_at > SLOW_FRAME_MS:
		_slow_frame_at = now
	_frame_at = now


# Whether what is late now says nothing about the network.
func is_game_slow(now: float) -> bool:
	return now - _frame_at > SLOW_FRAME_MS or now - _slow_frame_at < AFTER_SLOW_FRAME_MS


func on_round_trip(ms: float) -> void:
	round_trip_ms = ms if is_nan(round_trip_ms) else lerpf(round_trip_ms, ms, ROUND_TRIP_WEIGHT)


# The tick, with a fraction, whose state arrives at this time; NAN before the first of an era.
func arriving(time: float) -> float:
	return (time - _origin_ms) / tick_ms()


func _adapt_delay(interval_ms: float, late_ms: float) -> void:
	var needed_ms := clampf(interval_ms + late_ms + DELAY_MARGIN_MS, DELAY_MIN_MS, DELAY_MAX_MS)
	adaptive_delay_ms = maxf(adaptive_delay_ms - interval_ms * DELAY_FALL, needed_ms)


func _has_shifted(sample: float, late_ms: float, now: float) -> bool:
	if late_ms > JITTER_MS and _shift and absf(sample - _shift.sample) < late_ms / 3.0:
		_shift.count += 1
		return _shift.count >= SHIFT_COUNT and now - _shift.since >= SHIFT_MS
	_shift = {"sample": sample, "since": now, "count": 1} if late_ms > JITTER_MS else {}
	return false
