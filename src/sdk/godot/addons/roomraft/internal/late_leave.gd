extends "task.gd"
# Frees a seat whose leave no server has heard.

const _Context := preload("context.gd")
const _Farewell := preload("farewell.gd")
const _Search := preload("search.gd")
const _Seat := preload("seat.gd")

var _context: _Context
var _token: String
var _search: _Search
var _farewell: _Farewell


func _init(context: _Context, token: String) -> void:
	_context = context
	_token = token
	var input := {"sessionToken": token}.merged(_Search.CAPABILITIES)
	_search = _Search.new(context, "ReconnectRoom", input, _Seat.RECONNECT_TIMEOUT_MS)
	context.left_tokens.append(token)


func poll() -> void:
	_search.poll()
	if _search.error:
		finish(_search.error)
	elif _search.is_finished:
		if _farewell == null:
			_farewell = _Farewell.new(_context, _search.link)
		_search.link.poll(func(_name: String, _data: Variant) -> void: pass)
		if _farewell.is_over():
			finish(null)


func _release() -> void:
	_context.left_tokens.erase(_token)
	_search.stop()
	if _search.link:
		_search.link.close()
