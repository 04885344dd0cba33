extends RefCounted
# Sends `LeaveRoom`. If it `cancels` a call, the server keeps a seat that the player had before.

const _Context := preload("context.gd")
const _Countdown := preload("countdown.gd")
const _Link := preload("link.gd")
const _Task := preload("task.gd")

const TIMEOUT_MS := 3_000.0
const RETRY_MS := 250.0

var _context: _Context
var _link: _Link
var _input: Dictionary
var _remaining_ms := TIMEOUT_MS
var _call: _Task
var _pause: _Countdown


func _init(context: _Context, link: _Link, cancels := false) -> void:
	_context = context
	_link = link
	_input = {"cancels": true} if cancels else {}
	_call = link.request("LeaveRoom", _input, _remaining_ms)


func is_heard() -> bool:
	return _call.is_finished and not (_call.error and _call.error.is_temporary())


func is_over() -> bool:
	if _call.error == null or _call.error.code != "RATE_LIMITED":
		return _call.is_finished
	if _pause == null:
		_pause = _Countdown.new(_context, RETRY_MS)
	if _pause.has_expired():
		_pause = null
		_remaining_ms -= RETRY_MS
		if _remaining_ms <= 0:
			return true
		_call = _link.request("LeaveRoom", _input, _remaining_ms)
	return false
