extends RefCounted
# What the room shows to this player: the shared state, the player's own, and timers.

signal state_changed(state: Variant)
signal own_changed(own: Variant)
signal rolled_back

const _Compact := preload("compact.gd")
const _Context := preload("context.gd")
const _Link := preload("link.gd")
const _Patches := preload("patches.gd")

const OWN_WAIT_MS := 1_000.0

var state: Variant
var own: Variant
var has_state := false
# Whether a state could not be read. Only a whole one helps, so a new connection is needed.
var is_broken := false

var _context: _Context
# When the shown timers fire, by the clock that also counts while a device sleeps.
var _deadlines := {}
# What the last patch has changed in the shared state, and in the own one.
var _motions := [[], []]
var _is_pair_announced := false
# The message with the shared state, while the player's own of the same moment is on its way.
var _held: Variant
# A whole state clears the own state. The server sends that again at once, unless it is gone.
var _own_is_gone_at := INF
# Whether the room has sent anything that it may not have saved.
var _has_unsaved := false
# Spectators can be told of one restore several times.
var _epoch := -1


func _init(context: _Context) -> void:
	_context = context


# Sees every message of the seat. Returns whether it was a state.
func receive(message_name: String, data: Variant) -> bool:
	match message_name:
		_Link.BINARY:
			_has_unsaved = true
			if _Compact.is_state(data):
				_on_update(data, _Compact.is_own(data))
				return true
		"RoomMessage":
			_has_unsaved = _has_unsaved or data.type != "$left"
			if data.type in ["$state", "$own"]:
				_on_update(data, data.type == "$own")
				return true
		"$both":
			_is_pair_announced = true
		"$timers":
			_deadlines.clear()
			for timer: String in data:
				_deadlines[timer] = _context.platform.date_ms() + data[timer]
		"$saved":
			_has_unsaved = false
		"$restored":
			_on_restored(data.epoch)
	return false


func poll() -> void:
	if _context.awake_ms() >= _own_is_gone_at:
		_own_is_gone_at = INF
		own_changed.emit(null)


# The rest of a pair will not come. A whole state follows instead.
func interrupt() -> void:
	is_broken = false
	_is_pair_announced = false
	_held = null


func time_left(timer: String) -> float:
	if timer not in _deadlines:
		return -1.0
	return maxf(_deadlines[timer] - _context.platform.date_ms(), 0.0) / 1000.0


func _on_restored(epoch: int) -> void:
	interrupt()
	if epoch != _epoch:
		_epoch = epoch
		if _has_unsaved:
			rolled_back.emit()


func _on_update(message: Variant, is_own: bool) -> void:
	var shared: Variant = _held if is_own else message
	var must_wait := _is_pair_announced and not is_own
	interrupt()
	if must_wait:
		_held = message
		return
	if shared != null:
		_set_state(shared)
	if is_own:
		own = _updated(own, message)
		_own_is_gone_at = INF
	if is_broken:
		return
	if shared != null:
		state_changed.emit(state)
	if is_own:
		own_changed.emit(own)


func _set_state(message: Variant) -> void:
	state = _updated(state, message)
	if is_broken:
		return
	has_state = true
	if own != null and _is_whole(message):
		own = null
		_own_is_gone_at = _context.awake_ms() + OWN_WAIT_MS


func _is_whole(message: Variant) -> bool:
	if message is Dictionary:
		return (message as Dictionary).get("whole", false)
	return _Compact.is_whole(message)


func _updated(old: Variant, message: Variant) -> Variant:
	if message is Dictionary:
		return _Patches.apply(old, message)
	var reader := _Compact.new(message)
	var value: Variant = reader.read(old, _motions[int(_Compact.is_own(message))])
	is_broken = is_broken or reader.is_broken
	return old if is_broken else value
