extends "task.gd"
# Watches a list of rooms on a connection of its own, through one server after another.

signal changed

const _Context := preload("context.gd")
const _Countdown := preload("countdown.gd")
const _Fields := preload("fields.gd")
const _Link := preload("link.gd")
const _Search := preload("search.gd")

var rooms: Array[Dictionary] = []

var _context: _Context
var _input: Dictionary
var _search: _Search
var _link: _Link
# A server that accepts the call may drain or lose its cluster before it has a list.
var _first_list: _Countdown
var _lost_at := NAN
var _by_id := {}


func _init(context: _Context, query: Dictionary) -> void:
	_context = context
	_input = query.merged({"addresses": true})
	_search = _Search.new(context, "WatchRooms", _input, context.timeout_ms)


func poll() -> void:
	if _link == null:
		_poll_search()
	if _link:
		_poll_link()
	if (
		not is_settled
		and _first_list
		and _first_list.has_expired(_link and _link.is_transferring())
	):
		finish(RoomraftError.new("TIMEOUT", "no server sent the list within %s" % _first_list))


func _release() -> void:
	_search.stop()
	if _link:
		_link.close()


func _poll_search() -> void:
	_search.poll()
	if not _search.is_finished:
		return
	if _search.error == null:
		_link = _search.link
		if _first_list == null:
			_first_list = _Countdown.new(_context, _context.timeout_ms)
	elif is_nan(_lost_at):
		finish(_search.error)
	else:
		# Also a refusal may pass: while a cluster restarts, no server serves the room type.
		_search_again()


func _poll_link() -> void:
	_link.poll(_on_message)
	if _link.error and not is_finished:
		_context.book.on_failed(_link.url)
		_link = null
		_lost_at = _context.now_ms()
		_search_again()


func _search_again() -> void:
	_search = _Search.new(_context, "WatchRooms", _input, _context.timeout_ms)
	_search.delay_ms = _context.backoff_ms(_context.now_ms() - _lost_at)


func _on_message(message_name: String, data: Variant) -> void:
	if message_name != "$rooms":
		return
	var update: Dictionary = data
	if update.get("stale"):
		_link.close()
		return
	rooms = _apply(update)
	changed.emit()
	settle()


func _apply(update: Dictionary) -> Array[Dictionary]:
	if update.get("whole"):
		_by_id.clear()
	for room_id: String in update.get("removed", []):
		_by_id.erase(room_id)
	var positions: Array = update.get("positions", [])
	for room: Dictionary in update.rooms:
		if positions:
			_by_id.erase(room.roomId)
		else:
			_by_id[room.roomId] = _Fields.from_protocol(room)
	var ordered: Array[Dictionary] = []
	ordered.assign(_by_id.values())
	for index: int in positions.size():
		ordered.insert(positions[index], _Fields.from_protocol(update.rooms[index]))
	_by_id.clear()
	for room: Dictionary in ordered:
		_by_id[room.room_id] = room
	return ordered
