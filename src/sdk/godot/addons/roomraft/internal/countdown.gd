extends RefCounted
# A timeout that can be paused.

const _Context := preload("context.gd")

var total_ms: float

var _context: _Context
var _ends_at: float
var _checked_at: float


func _init(context: _Context, ms: float) -> void:
	total_ms = ms
	_context = context
	_checked_at = context.awake_ms()
	_ends_at = _checked_at + ms


# If it is paused, the time since the last call does not count.
func has_expired(is_paused := false) -> bool:
	var now := _context.awake_ms()
	if is_paused:
		_ends_at += now - _checked_at
	_checked_at = now
	return now >= _ends_at


func _to_string() -> String:
	return "%s s" % String.num(total_ms / 1000.0).trim_suffix(".0")
