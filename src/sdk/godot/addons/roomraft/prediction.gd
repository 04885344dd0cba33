class_name RoomraftPrediction
extends RoomraftSmoothing
## The player's own part of the state, with the inputs that the room has not answered yet.
##
## It needs a room with steps. It works for as long as the game keeps it and calls [method value]. A
## new prediction for the same room ends the one before.

const _Context := preload("internal/context.gd")
const _Json := preload("internal/json.gd")
const _Pace := preload("internal/steps/pace.gd")
const _Seat := preload("internal/seat.gd")
const _Timeline := preload("internal/steps/timeline.gd")

# Well within what is kept, and what the room lets wait.
const _AHEAD_MS_MAX := 1_000.0
# After a longer pause of the game, the steps before it are left out.
const _CATCH_UP_MS := 250.0
# The time in which a correction fades to a third.
const _FADE_MS := 80.0
# `ahead` exceeds the longest round trip that a game allows by this.
const _AHEAD_MARGIN_MS := 100.0

## How many seconds of input may be unanswered before the player stands still. At most 1.
var ahead := 0.4
## The sum of all corrections, as a distance. It grows while the game's step differs from the
## room's.
var corrected_by := 0.0

var _room: RoomraftRoom
var _timeline: _Timeline
var _read: Callable
var _step: Callable
var _input: Callable
var _predicted: Variant
# What is drawn at the end of this step: it follows the prediction smoothly.
var _shown: Variant
# The same at its start.
var _shown_before: Variant
# How much of this step has passed. The first one is due at once.
var _phase := 1.0
# NAN before the first tick.
var _advanced_at := NAN
var _pace := _Pace.new()


## [param read] takes the room, and returns the player's part of its state, or null.[br]
## [param input] takes the predicted value, and returns the input for the next step.[br]
## [param step] takes a copy of the value and an input, and returns the next value as the room's
## [code]on_step[/code] does. It gets the input as JSON has it: a vector is a dictionary, and a
## whole number an [int].
func _init(room: RoomraftRoom, read: Callable, step: Callable, input: Callable) -> void:
	_room = room
	_timeline = room._seat.timeline
	_read = read
	_step = step
	_input = input
	_predicted = _copy(read.call(room))
	_shown = _predicted
	_shown_before = _predicted
	_timeline.prediction_id = get_instance_id()
	_timeline.ticked.connect(_reconcile)


## Plays a trace of [code]TestRoom::trace[/code] through [param step]. Returns the first difference
## from the room above [param tolerance], or an empty text.
static func check(trace: Array, read: Callable, step: Callable, tolerance := 1e-9) -> String:
	if trace.size() < 2:
		return "the trace has no steps"
	var moments: Array = _Json.plain(trace)
	for number: int in range(1, moments.size()):
		var before: Variant = read.call(_room_at(moments[number - 1]))
		var input: Variant = moments[number].input
		var here: Variant = _Json.plain(step.call(_copy(before), _copy(input)))
		var there: Variant = _Json.plain(read.call(_room_at(moments[number])))
		var found := _difference(here, there, tolerance, "value")
		if found:
			return "step %d, with %s from %s: %s" % [number, input, before, found]
	return ""


## Makes the steps that are due, and returns what to draw. Call it in each frame.
func value() -> Variant:
	if not is_nan(_advanced_at) and _is_newest():
		var now := _timeline.platform.now_ms()
		var clock := _timeline.clock
		var step_ms := clock.tick_ms() * _pace.step_ticks
		clock.on_frame(now, _advanced_at)
		var buffer_max := _pace.needed_count if clock.is_game_slow(now) else _pace.buffer_max
		_phase += minf(now - _advanced_at, maxf(_CATCH_UP_MS, step_ms)) / step_ms
		_advanced_at = now
		while _phase >= 1.0:
			_phase -= 1.0
			_make_step(now, buffer_max)
	if _room.status == RoomraftRoom.Status.PLAYING:
		_timeline.warn_without_ticks()
	return _blend(_shown, _shown_before, 1.0 - _phase)


## Whether the player stands still because the room does not answer.
func is_stalled() -> bool:
	var ahead_count := _timeline.inputs.unanswered_count() - _pace.buffered_count
	return ahead_count >= maxf(_ahead_ms() * _timeline.clock.rate / 1_000.0, 1.0)


static func _room_at(moment: Dictionary) -> RoomraftRoom:
	var seat := _Seat.new(_Context.new())
	seat.player_id = moment.get("playerId", "")
	seat.views.state = moment.get("state")
	seat.views.own = moment.get("own")
	return RoomraftRoom.new(seat)


static func _difference(here: Variant, there: Variant, tolerance: float, path: String) -> String:
	if (here is Dictionary or here is Array) and typeof(here) == typeof(there):
		var ours := _as_dictionary(here)
		var theirs := _as_dictionary(there)
		for key: Variant in ours.merged(theirs):
			var found := _difference(
				ours.get(key), theirs.get(key), tolerance, "%s.%s" % [path, key]
			)
			if found:
				return found
		return ""
	var is_close := _is_number(here) and _is_number(there) and absf(here - there) <= tolerance
	if is_close or [here] == [there]:
		return ""
	return "%s is %s here, and %s on the server" % [path, here, there]


static func _as_dictionary(collection: Variant) -> Dictionary:
	if collection is Dictionary:
		return collection
	var by_index := {}
	for index: int in len(collection):
		by_index[index] = collection[index]
	return by_index


func _is_newest() -> bool:
	return _timeline.prediction_id == get_instance_id()


func _ahead_ms() -> float:
	return minf(ahead * 1_000.0, _AHEAD_MS_MAX)


func _make_step(now: float, buffer_max: int) -> void:
	var clock := _timeline.clock
	_shown_before = _shown
	if not is_stalled():
		var input: Variant = _Json.plain(_input.call(_copy(_predicted)))
		_room._seat.send_step(
			_timeline.inputs.add(input, _timeline.seen(), clock.rate, now, buffer_max)
		)
		_predicted = _apply(_predicted, input)
		_shown = _apply(_shown, input)
	_shown = _blend(_predicted, _shown, exp(-clock.tick_ms() / _FADE_MS))


func _reconcile(_tick: int, applied: int, waiting: int, held_ms: float) -> void:
	# The callables may be those of a scene that has been freed.
	if not (_is_newest() and _read.is_valid() and _step.is_valid()):
		return
	var now := _timeline.platform.now_ms()
	var measured_ms := now - _timeline.inputs.sent_at(applied) - held_ms
	if not is_nan(measured_ms):
		_timeline.clock.on_round_trip(maxf(measured_ms, 0.0))
	var repeats: Variant = _timeline.inputs.on_report(applied, waiting, now)
	for data: Array in repeats if repeats else []:
		_room._seat.send_step(data)
	var predicted: Variant = _copy(_read.call(_room))
	_warn_if_unsmoothed(predicted, _timeline.platform)
	for input: Variant in _timeline.inputs.unanswered():
		predicted = _apply(predicted, input)
	corrected_by += _gap(predicted, _predicted)
	_predicted = predicted
	if repeats == null or is_nan(_advanced_at):
		_shown = predicted
		_shown_before = predicted
	var clock := _timeline.clock
	_pace.on_report(waiting, clock.tick_ms(), now, _spare_ms(), clock.is_game_slow(now))
	if is_nan(_advanced_at):
		_advanced_at = now


func _spare_ms() -> float:
	if not _timeline.is_adaptive():
		return 0.0
	return _ahead_ms() - _AHEAD_MARGIN_MS - _timeline.clock_round_trip_ms()


func _apply(before: Variant, input: Variant) -> Variant:
	if before == null or input == null:
		return before
	return _step.call(_copy(before), _copy(input))
