extends "suite.gd"
# Ada in tests/sdk/promise. The arguments are an address and the id of a room.

const Json := preload("res://addons/roomraft/internal/json.gd")

var _room: RoomraftRoom
var _heard := []
var _given_back := []


func test_obeys_orders() -> void:
	var line := await _read_line()
	while line:
		print("reply ", Json.stringify(await _obey(Json.parse(line))))
		line = await _read_line()


func _obey(order: Dictionary) -> Variant:
	match order.do:
		"join":
			await _join(order.playerData, order.byType)
		"leave":
			_room.leave()
		"send":
			expect(_room.send(order.type, order.data), true)
		"ask":
			var result := await _room.request(order.type, order.data)
			expect(result.error, null)
			return result.value
		"expect":
			return _take_view()
	return null


func _join(player_data: Dictionary, by_type: bool) -> void:
	if by_type:
		_room = await new_client().join_or_create(
			"game", {"player_data": player_data, "private": true}
		)
	else:
		_room = await new_client().join(arguments[1], {"player_data": player_data})
	expect(_room.error, null)
	_heard = messages_of(_room)
	_room.error_received.connect(func(error: RoomraftError) -> void: fail(str(error)))
	_room.messages_uncertain.connect(_on_given_back)
	_room.messages_unsent.connect(_on_given_back)


func _on_given_back(messages: Array[Dictionary]) -> void:
	for message: Dictionary in messages:
		_given_back.append(message.type)


func _take_view() -> Dictionary:
	var view := {
		"heard": _heard.duplicate(), "givenBack": _given_back.duplicate(), "state": _room.state
	}
	if _room.status == RoomraftRoom.Status.LEFT:
		view.reason = _room.error.message
	_heard.clear()
	_given_back.clear()
	return view


# On a thread, since the client needs its frames.
func _read_line() -> String:
	var reader := Thread.new()
	reader.start(func() -> String: return OS.read_string_from_stdin(4096))
	while reader.is_alive():
		await get_tree().process_frame
	return reader.wait_to_finish()
