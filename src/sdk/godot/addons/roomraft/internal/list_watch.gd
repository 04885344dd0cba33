extends "task.gd"
# Watches a list of rooms on a connection of its own, through one server after another.

signal changed(rooms: Array[Dictionary])

const _Context := preload("context.gd")
const _Fields := preload("fields.gd")
const _Link := preload("link.gd")
const _Search := preload("search.gd")

var _context: _Context
var _input: Dictionary
var _search: _Search
var _link: _Link
var _lost_at := NAN
var _rooms := {}


func _init(context: _Context, query: Dictionary) -> void:
	_context = context
	_input = query.merged({"addresses": true})
	_search = _Search.new(context, "WatchRooms", _input, context.timeout_ms)


func poll() -> void:
	if _link == null:
		_poll_search()
	if _link == null:
		return
	_link.poll(_on_message)
	if _link.error and not is_finished:
		_context.book.on_failed(_link.url)
		_link = null
		_lost_at = _context.now_ms()
		_search_again()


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
	elif is_nan(_lost_at):
		finish(_search.error)
	else:
		# Also a refusal may pass: while a cluster restarts, no server serves the room type.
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
	changed.emit(_apply(update))
	settle()


func _apply(update: Dictionary) -> Array[Dictionary]:
	if update.get("whole"):
		_rooms.clear()
	for room_id: String in update.get("removed", []):
		_rooms.erase(room_id)
	var positions: Array = update.get("positions", [])
	for room: Dictionary in update.rooms:
		if positions:
			_rooms.erase(room.roomId)
		else:
			_rooms[room.roomId] = _Fields.from_protocol(room)
	var ordered: Array[Dictionary] = []
	ordered.assign(_rooms.values())
	for index: int in positions.size():
		ordered.insert(positions[index], _Fields.from_protocol(update.rooms[index]))
	_rooms.clear()
	for room: Dictionary in ordered:
		_rooms[room.room_id] = room
	return ordered
