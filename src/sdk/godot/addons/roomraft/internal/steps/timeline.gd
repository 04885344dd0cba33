extends RefCounted
# What the prediction and the interpolations of one room share.

# `held_ms` is NAN if it is unknown.
signal ticked(tick: int, applied: int, waiting: int, held_ms: float)

const _Clock := preload("clock.gd")
const _Inputs := preload("inputs.gd")
const _Platform := preload("../platform.gd")

# A room with steps has reported a tick by then.
const FIRST_TICK_MS := 3_000.0
# An interpolation that was last drawn so long before another one is no longer on the screen.
const UNDRAWN_MS := 250.0

var platform: _Platform
var clock := _Clock.new()
# They outlast a prediction: those of one that has ended may still be on their way.
var inputs := _Inputs.new()
# The instance id of the newest prediction. Only that one makes steps.
var prediction_id := 0
var ping_ms := NAN
var clock_ping_ms := NAN

# By instance id, what each interpolation has shown, in the order in which they were drawn.
var _shown := {}
var _warns_at := NAN


func _init(used_platform: _Platform) -> void:
	platform = used_platform


func on_tick(report: Array) -> void:
	var padded := report + [0, 0, 0, 0, NAN].slice(report.size())
	clock.on_tick(padded[0], padded[1], platform.now_ms())
	ticked.emit(padded[0], padded[2], padded[3], NAN if padded[4] == null else padded[4])


# The connection or the room's server is lost, or the player is back.
func interrupt(is_rollback: bool) -> void:
	clock.restart()
	inputs.interrupt(is_rollback)


func round_trip_ms() -> float:
	return ping_ms if is_nan(clock.round_trip_ms) else clock.round_trip_ms


# The round trip that the clock counts with.
func clock_round_trip_ms() -> float:
	var ms := clock_ping_ms if is_nan(clock.round_trip_ms) else clock.round_trip_ms
	return 0.0 if is_nan(ms) else ms


func server_tick() -> float:
	return clock.arriving(platform.now_ms() + clock_round_trip_ms() / 2.0)


func on_drawn(interpolation: Object, tick: float) -> void:
	_shown.erase(interpolation.get_instance_id())
	_shown[interpolation.get_instance_id()] = {"tick": tick, "at": platform.now_ms()}


# Whether the game has chosen the adaptive delay. Only then is its rewind sized for a longer buffer.
func is_adaptive() -> bool:
	return _targets().any(_is_adaptive)


# The tick that the player aims at: that of an adaptive target on the screen, or else of the target
# that was drawn last. NAN if there is none.
func seen() -> float:
	var drawn := _targets().filter(func(id: int) -> bool: return _shown[id].tick > -INF)
	drawn.reverse()
	for id: int in drawn:
		if _is_adaptive(id) and _shown[drawn[0]].at - _shown[id].at <= UNDRAWN_MS:
			return _shown[id].tick
	return _shown[drawn[0]].tick if drawn else NAN


func warn_without_ticks() -> void:
	if is_nan(_warns_at):
		_warns_at = platform.now_ms() + FIRST_TICK_MS
	if clock.rate == 0 and platform.now_ms() > _warns_at:
		_warns_at = INF
		platform.warn("the room reports no ticks: it needs `const STEPS: bool = true`")


func _targets() -> Array:
	var ids := []
	for id: int in _shown.keys():
		if not is_instance_id_valid(id):
			_shown.erase(id)
		elif instance_from_id(id).get("is_target"):
			ids.append(id)
	return ids


func _is_adaptive(id: int) -> bool:
	return instance_from_id(id).get("is_adaptive")
