extends "suite.gd"
# What only Godot asks of a client, on scripted servers.

const Network := preload("network.gd")

const WAVE := [3, "RoomMessage", {"type": "wave"}]

var _client := RoomraftClient.new()
var _network := Network.new(_client)


func _ready() -> void:
	add_child(_client)


func test_an_unknown_option_fails_the_call() -> void:
	for enter: Callable in [
		_client.join_or_create, _client.create, _client.join, _client.find_match
	]:
		var room: RoomraftRoom = await enter.call("arena", {"is_private": true})
		expect_error(room.error, "INVALID_REQUEST", 'no option "is_private"')


func test_a_freed_client_gets_its_answers_and_then_leaves() -> void:
	var room := _join()
	var answers := started(room.request.bind("save"))
	_network.settle()
	_client.free()
	var response := {"client": "<client>", "id": 1, "data": "saved"}
	_network.receive([[3, "RoomMessage", {"type": "$response", "data": response}]])
	expect(answers[0].value, "saved")
	expect([_names_sent(), room.status], [["JoinRoom", "$request", "LeaveRoom"], room.Status.LEFT])


func test_a_freed_client_cancels_its_calls_and_frees_a_seat_on_its_way() -> void:
	_network.servers.a = {"rules": [{"on": "JoinRoom", "afterMs": 500}]}
	var calls := [_client.join.bind("room"), _client.find_match.bind("duel"), _client.watch_rooms]
	var results := calls.map(started)
	_network.settle()
	_network.sent.clear()
	_client.free()
	_network.advance(500)
	for result: Array in results:
		expect_error(result[0].error, "CANCELLED", "cancelled")
	expect([_names_sent(), _network.open_sockets()], [["LeaveQueue", "LeaveRoom"], []])


func test_a_scene_that_is_freed_with_its_client_is_not_resumed() -> void:
	var scene := Node.new()
	add_child(scene)
	_client.reparent(scene)
	var results := started(_client.find_match.bind("duel"))
	_network.settle()
	scene.free()
	_network.settle()
	expect([results, _network.open_sockets()], [[], []])


func test_a_room_lives_without_a_variable_and_outside_the_tree() -> void:
	var messages := messages_of(_join())
	remove_child(_client)
	_network.receive([WAVE])
	expect(messages, [["wave", null]])
	add_child(_client)


func test_a_room_that_has_ended_is_freed_although_its_lambda_uses_it() -> void:
	var play := func() -> int:
		var room := _join()
		room.rolled_back.connect(func() -> void: room.send("again"))
		room.leave()
		return room.get_instance_id()
	var id: int = play.call()
	_network.settle()
	expect(is_instance_id_valid(id), false)


func test_the_newest_messages_wait_for_the_first_listener() -> void:
	var room := _join()
	_network.receive(range(1_002).map(func(_index: int) -> Array: return WAVE) + [{"bytes": [7]}])
	var messages := messages_of(room)
	var binaries := recorded(room.binary_received)
	_network.settle()
	expect([messages.size(), binaries], [1_000, [PackedByteArray([7])]])
	expect(messages[0], ["$missed", {}])
	expect(_network.warnings.size() == 1 and "oldest 3 messages" in _network.warnings[0], true)


func test_messages_wait_between_two_scenes() -> void:
	var room := _join()
	var lobby := _Scene.new()
	room.message_received.connect(lobby.queue_free.unbind(2))
	_network.settle()
	lobby.free()
	_network.receive([WAVE])
	var messages := messages_of(room)
	_network.settle()
	expect(messages, [["wave", null]])


func test_a_broken_connection_is_called_lost() -> void:
	var room := _join()
	_network.servers.a = {"down": true}
	_network.receive([{"close": -1}])
	expect_error(room.error, "CONNECTION_CLOSED", "the connection to ws://a/ was lost")


func test_the_client_may_be_freed_as_soon_as_its_call_returns() -> void:
	var play := func() -> RoomraftRoom:
		var room := await _client.join("room")
		_client.free()
		return room
	var rooms := started(play)
	_network.settle()
	expect([rooms[0].status, _names_sent()], [RoomraftRoom.Status.LEFT, ["JoinRoom", "LeaveRoom"]])


func test_a_handler_may_free_the_client_or_leave() -> void:
	var room := _join()
	room.status_changed.connect(func(_status: int) -> void: room.leave(), CONNECT_ONE_SHOT)
	room.messages_uncertain.connect(func(_all: Array) -> void: _client.free(), CONNECT_ONE_SHOT)
	room.send("wave")
	_network.receive([{"close": 1006}])
	expect([room.status, room.error, _network.open_sockets()], [room.Status.LEFT, null, []])


func test_the_servers_close_after_a_takeover_is_final_and_a_proxys_is_not() -> void:
	for reason: String in ["closed", "", "idle"]:
		var room := _join()
		_network.sockets[-1].reason = reason
		_network.receive([{"close": 1000}])
		expect(room.status, room.Status.LEFT if reason == "closed" else room.Status.PLAYING)


func test_an_announced_message_above_the_limit_ends_the_seat() -> void:
	var room := _join()
	_network.receive([[3, "$busy", {"bytes": 40_000_000}]])
	expect_error(room.error, "INVALID_REQUEST", "download_bytes_max")
	expect([room.status, _network.sockets.size()], [room.Status.LEFT, 1])


func test_only_a_browser_reconnects_after_a_frame_that_may_have_dropped_messages() -> void:
	var many := range(4_096).map(func(_index: int) -> Array: return [9])
	var large := [{"text": '[77, "<1000 x>"]'}]
	_client.download_bytes_max = 1_000
	for is_web: bool in [false, true]:
		_network.is_web = is_web
		var statuses := recorded(_join().status_changed)
		for packets: Array in [[{"text": '[77, "<900 x>"]'}], many, large]:
			_network.receive(packets)
			_network.advance(3_000)
		expect(statuses.count(RoomraftRoom.Status.RECONNECTING), 2 if is_web else 0)


func test_a_prediction_sends_short_packets_and_outlives_its_scene_silently() -> void:
	var room := _join()
	var scene := _Scene.new()
	var me := RoomraftPrediction.new(room, scene.read, scene.step, scene.keys)
	var others := RoomraftInterpolation.new(room, scene.read)
	_network.receive(
		[[3, "$limits", {"messageBytes": 1_000, "steps": true}], [3, "$tick", [1, 10]]]
	)
	me.value()
	others.when_shown(scene.queue_free)
	scene.free()
	_network.receive([[3, "$tick", [20, 10, 0, 1]]])
	expect(_network.sent[-1].data, [1, {"x": 1, "y": 0}])


func test_a_room_without_steps_is_named_once_and_still_shown() -> void:
	var view := RoomraftInterpolation.new(
		_join(), func(room: RoomraftRoom) -> Variant: return room.own
	)
	_network.receive([[3, "RoomMessage", {"type": "$own", "data": 7, "whole": true}]])
	for count: int in [0, 0, 1, 1]:
		expect([view.value(), _network.warnings.size()], [7, count])
		_network.advance(2_000)


func test_a_misspelt_option_is_named() -> void:
	var answer := {"rooms": [], "unknownFields": ["hasSpcae", "motion", "returns"]}
	_network.servers.a = {"rules": [{"on": {}, "send": [[1, "<id>", answer]]}]}
	started(_client.list_rooms.bind({"has_spcae": true}))
	_network.settle()
	expect(_network.warnings, ['the server does not know the option "has_spcae"'])


func test_it_asks_for_list_shifts() -> void:
	var seat := {"roomId": "room", "playerId": "ada", "sessionToken": "shifts"}
	_network.servers.a = {
		"rules": [{"on": {"data": {"listShifts": true}}, "send": [[1, "<id>", seat]]}]
	}
	expect([_join().token, _network.warnings], ["shifts", []])


func _join() -> RoomraftRoom:
	var rooms := started(_client.join.bind("room"))
	_network.settle()
	return rooms[0]


func _names_sent() -> Array:
	return _network.sent.map(func(packet: Dictionary) -> String: return packet.name)


class _Scene:
	extends Node

	func read(_room: RoomraftRoom) -> int:
		return 0

	func step(value: int, _input: Dictionary) -> int:
		return value

	func keys(_value: int) -> Vector2:
		return Vector2.RIGHT
