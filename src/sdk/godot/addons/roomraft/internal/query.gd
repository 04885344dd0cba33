extends "task.gd"
# A call that needs no seat. A list is read page by page.

const _Context := preload("context.gd")
const _Fields := preload("fields.gd")
const _Search := preload("search.gd")

var _context: _Context
var _name: String
var _input: Dictionary
var _search: _Search
# By id: a room can move to the next page between two requests.
var _rooms := {}


func _init(context: _Context, call_name: String, input: Dictionary) -> void:
	_context = context
	_name = call_name
	_input = input
	_search = _Search.new(context, call_name, input, context.timeout_ms)


func poll() -> void:
	_search.poll()
	if not _search.is_finished:
		return
	if _search.error:
		finish(_search.error)
		return
	_search.link.close()
	if _name == "ListRooms":
		_on_page(_search.value)
	else:
		value = _Fields.from_protocol(_search.value)
		finish(null)


func _release() -> void:
	_search.stop()


func _on_page(page: Dictionary) -> void:
	for room: Dictionary in page.rooms:
		_rooms[room.roomId] = _Fields.from_protocol(room)
	var next := _input.merged({"offset": page.get("nextOffset")}, true)
	if _input.get("limit") != null:
		next.limit -= _rooms.size()
	if next.offset and (next.get("limit") == null or next.limit > 0):
		_search = _Search.new(_context, _name, next, _context.timeout_ms)
	else:
		value = Array(_rooms.values(), TYPE_DICTIONARY, &"", null)
		finish(null)
