extends RefCounted
# Numbers a player's inputs, and decides which to send again. A tick that was not seen is NAN.

# Applied inputs are kept too, since a rollback takes them back. The room takes this much at once.
const KEPT_SECONDS := 2
# An input that the room has not counted after this time was dropped on the way.
const LOST_MS := 1_000.0
# An input that is sent again after this time is too old for a shot.
const STALE_MS := 2_000.0
# How far, in ticks, the room's guess of what the player saw may be off.
const SEEN_ERROR_MAX := 0.25

# The last number that the room has applied.
var _applied := 0
var _last_number := 0
var _kept: Array[_Entry] = []
# What the room takes a bare number for.
var _implied: _Entry
var _must_repeat := false
var _is_after_rollback := false
# The limit of the input buffer that the room was told last.
var _buffer_max := 0


func unanswered_count() -> int:
	return _last_number - _applied


# The inputs that the room's last state does not include.
func unanswered() -> Array:
	var inputs := []
	for entry: _Entry in _above(_applied):
		inputs.append(entry.input)
	return inputs


# Returns the data of the `$step` to send. A lower `buffer_max` is sent at once.
func add(input: Variant, seen: float, rate: int, now: float, buffer_max: int) -> Array:
	_last_number += 1
	var rounded := floorf(seen * 100.0 + 0.5) / 100.0
	_kept.append(_Entry.new(_last_number, input, rounded, now))
	if _kept.size() > rate * KEPT_SECONDS:
		_kept.pop_front()
	# Once a second it is sent in full: the room may have its predecessor from before a restart.
	var is_full := _last_number % rate == 0 or buffer_max < _buffer_max
	if _implied and [_implied.input] == [input] and not is_full:
		_implied.seen += 1.0
		if absf(_implied.seen - seen) <= SEEN_ERROR_MAX or (is_nan(_implied.seen) and is_nan(seen)):
			return [_last_number]
	_implied = _Entry.new(_last_number, input, rounded, now)
	if not is_full:
		return _implied.data()
	_buffer_max = buffer_max
	return [_last_number, input, rounded, false, buffer_max]


# The connection or the room's server was lost. The next report says what is missing.
func interrupt(is_rollback: bool) -> void:
	_must_repeat = true
	_is_after_rollback = _is_after_rollback or is_rollback


# When an input was sent that a report names for the first time; NAN if it was sent twice.
func sent_at(applied: int) -> float:
	for entry: _Entry in _above(_applied):
		if entry.number == applied and not entry.was_repeated:
			return entry.made_at
	return NAN


# Takes the room's report, and returns the data of the `$step`s to send again. Returns null if the
# kept inputs do not continue the room's, as after an old snapshot. They are then dropped.
func on_report(applied: int, waiting: int, now: float) -> Variant:
	var received := applied + waiting
	var must_repeat := _must_repeat
	_applied = applied
	if _is_after_rollback:
		for entry: _Entry in _kept:
			entry.is_rolled_back = true
	_must_repeat = false
	_is_after_rollback = false
	if received == _last_number:
		return []
	var missing := _above(received)
	if missing.is_empty() or missing[0].number != received + 1:
		_last_number = received
		_kept.clear()
		_implied = null
		return null
	if not must_repeat and now - missing[0].sent_at < LOST_MS:
		return []
	_implied = null
	return missing.map(_repeat.bind(now))


func _repeat(entry: _Entry, now: float) -> Array:
	entry.sent_at = now
	entry.was_repeated = true
	if entry.is_rolled_back or now - entry.made_at > STALE_MS:
		return [entry.number, entry.input, null, true]
	return entry.data()


# The numbers of the kept inputs have no gaps.
func _above(number: int) -> Array[_Entry]:
	return _kept.slice(clampi(_kept.size() - (_last_number - number), 0, _kept.size()))


class _Entry:
	var number: int
	var input: Variant
	var seen: float
	var made_at: float
	var sent_at: float
	var was_repeated := false
	# Whether a lost server may have applied it.
	var is_rolled_back := false

	func _init(entry_number: int, entry_input: Variant, seen_tick: float, now: float) -> void:
		number = entry_number
		input = entry_input
		seen = seen_tick
		made_at = now
		sent_at = now

	func data() -> Array:
		return [number, input] if is_nan(seen) else [number, input, seen]
