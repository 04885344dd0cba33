extends "suite.gd"
# Plays the scenarios of tests/sdk/scenarios. Arguments: that folder, and perhaps part of a name.

const Fields := preload("res://addons/roomraft/internal/fields.gd")
const Network := preload("network.gd")
const Pattern := preload("pattern.gd")

const LOGS := ["statuses", "messages", "uncertain", "unsent", "errors", "rollbacks"]

var _client: RoomraftClient
var _network: Network
var _room: RoomraftRoom
var _seen: Dictionary
var _last_of_scene: String
# By the name of a call that can be cancelled.
var _cancels: Dictionary


func test_all() -> void:
	var count := 0
	for file: String in DirAccess.get_files_at(arguments[0]):
		if not file.ends_with(".json"):
			continue
		for scenario: Dictionary in read_json(arguments[0].path_join(file)):
			var options: Dictionary = scenario.get("options", {})
			# Only pages keep their seats by themselves, and a client is one player.
			if options.get("keepSeat", false) or not options.get("singleSearch", true):
				continue
			if arguments.size() == 1 or arguments[1] in scenario.name:
				_play(scenario)
				count += 1
	print("played %d scenarios" % count)
	expect(count > 0, true)


func _play(scenario: Dictionary) -> void:
	var options: Dictionary = scenario.get("options", {})
	_client = RoomraftClient.new()
	_client.login_token = options.get("token", "")
	_client.timeout = options.get("timeoutMs", 10_000) / 1000.0
	add_child(_client)
	_client.queue_updated.connect(_on_queue_updated)
	_network = Network.new(_client, scenario.get("addresses", ["a"]))
	_room = null
	_seen = {"results": {}}
	_cancels = {}
	_last_of_scene = ""
	for number: int in len(scenario.steps):
		var problem := _check(scenario.steps[number])
		if problem:
			fail("%s: step %d %s" % [scenario.name, number + 1, problem])
			break
	_client.free()
	# Whatever is left after the open calls have ended is reported as a leak.
	_network.advance(100_000, 1_000)


func _check(step: Dictionary) -> String:
	var attempt_count := _network.sockets.size()
	_network.sent.clear()
	for field: String in LOGS:
		_seen[field] = []
	for _count: int in step.get("times", 1):
		_act(step)
	_observe(attempt_count)
	for field: String in step.get("expect", {}):
		if not Pattern.matches(step.expect[field], _seen.get(field)):
			return "expects %s %s, found %s" % [field, step.expect[field], _seen.get(field)]
	return ""


func _act(step: Dictionary) -> void:
	_network.servers.merge(step.get("servers", {}), true)
	if "call" in step:
		_record(step.call, _network.filled(step.get("with", {})), step.get("as", step.call))
	_network.settle()
	var socket := _network.sockets[step.socket] if "socket" in step else null
	_network.receive(step.get("receive", []), socket)
	_network.now += step.get("freeze", 0)
	_network.settle()
	_network.advance(step.get("wait", 0))


func _observe(attempt_count: int) -> void:
	var is_heartbeat := func(packet: Dictionary) -> bool: return packet.name == "heartbeat"
	_seen.heartbeats = _network.sent.filter(is_heartbeat)
	_seen.sent = _network.sent.filter(
		func(one: Dictionary) -> bool: return not is_heartbeat.call(one)
	)
	_seen.open = _network.open_sockets().size()
	_seen.connects = _network.sockets.slice(attempt_count).map(
		func(socket: Network.FakeSocket) -> String: return socket.url
	)
	_seen.room = {}
	if _room:
		for field: String in ["id", "player_id", "token", "team", "address", "state", "own"]:
			_seen.room[field.to_camel_case()] = _room.get(field)
		_seen.room.status = _status()
		_seen.room.ping = _milliseconds(_room.round_trip())
		_seen.room.turnMs = _milliseconds(_room.time_left("turn"))
		_seen.room.serverTick = _room.server_tick()


func _record(call_name: String, input: Dictionary, label: String) -> void:
	var results: Dictionary = _seen.results
	results.erase(label)
	var outcome: Variant = await _call(call_name, input, label)
	if outcome is RoomraftRoom or outcome is RoomraftRoomList:
		if outcome.error == null:
			_follow(outcome, label)
		outcome = RoomraftResult.new(null, outcome.error)
	if outcome is RoomraftResult and outcome.error:
		results[label] = _failure(outcome.error)
	elif outcome is RoomraftResult:
		var value: Variant = outcome.value
		results[label] = {"name": "OK", "value": _listed(value) if call_name == "list" else value}
	else:
		results[label] = {"name": "NOT_SENT" if [outcome] == [false] else "OK"}


func _call(call_name: String, input: Dictionary, label: String) -> Variant:
	var options := Fields.from_protocol(input)
	for field: String in ["room_type", "room_id", "queue"]:
		options.erase(field)
	var outcome: Variant = null
	_cancels[label] = _client.cancel_joins
	match call_name:
		"joinOrCreate":
			outcome = await _client.join_or_create(input.roomType, options)
		"create":
			outcome = await _client.create(input.roomType)
		"join":
			outcome = await _client.join(input.roomId)
		"spectate":
			outcome = await _client.spectate(input.roomId, options)
		"joinNamed":
			outcome = await _client.join_named(input.roomType, input.key)
		"reconnect":
			outcome = await _client.reconnect(input.token)
		"findMatch":
			_cancels[label] = _client.cancel_match.bind(input.queue)
			outcome = await _client.find_match(input.queue, options)
			_cancels.erase(label)
		"list":
			outcome = await _client.list_rooms(options)
		"watchRooms":
			outcome = await _client.watch_rooms(Fields.from_protocol(input))
		"cancel":
			if input.of in _cancels:
				_cancels[input.of].call()
		"send":
			outcome = _room.send(input.type, input.get("data"))
		"request":
			var timeout: float = input.get("timeoutMs", 0) / 1000.0
			outcome = await _room.request(input.type, input.get("data"), timeout)
		"leave":
			await _room.leave()
		"leaveScene":
			_last_of_scene = input.on
		"enterScene":
			_room.message_received.connect(_on_message_received.bind(_seen))
		"wake":
			_client.notification(NOTIFICATION_APPLICATION_RESUMED)
		_:
			fail("unknown call " + call_name)
	return outcome


func _follow(outcome: RefCounted, label: String) -> void:
	var seen := _seen
	if outcome is RoomraftRoomList:
		var list: RoomraftRoomList = outcome
		_cancels[label] = list.stop
		seen.list = _listed(list.rooms)
		list.changed.connect(func(rooms: Array) -> void: seen.list = _listed(rooms))
		return
	_room = outcome
	_room.status_changed.connect(_on_status_changed.bind(weakref(_room), seen))
	_room.messages_uncertain.connect(func(all: Array) -> void: seen.uncertain += all.map(_named))
	_room.messages_unsent.connect(func(all: Array) -> void: seen.unsent += all.map(_named))
	_room.error_received.connect(func(error: RoomraftError) -> void: seen.errors += [error.message])
	_room.rolled_back.connect(func() -> void: seen.rollbacks += [true])
	_room.message_received.connect(_on_message_received.bind(seen))


func _on_message_received(type: String, data: Variant, seen: Dictionary) -> void:
	seen.messages += [{"name": type, "data": data}]
	if type == _last_of_scene:
		_room.message_received.disconnect(_on_message_received)


func _on_status_changed(status: RoomraftRoom.Status, room: WeakRef, seen: Dictionary) -> void:
	seen.statuses.append({"name": _status(status), "error": _failure(room.get_ref().error)})


func _on_queue_updated(_queue: String, status: Dictionary) -> void:
	_seen.waiting = Fields.to_protocol(status)


func _status(status := _room.status) -> String:
	return RoomraftRoom.Status.find_key(status).to_lower()


func _failure(error: RoomraftError) -> Variant:
	if error == null:
		return null
	var failure := {"name": error.code, "message": error.message}
	return failure.merged({"reason": error.reason}) if error.reason else failure


func _listed(rooms: Array) -> Array:
	return rooms.map(Fields.to_protocol)


func _named(message: Dictionary) -> Dictionary:
	return {"name": message.type, "data": message.data}


func _milliseconds(seconds: float) -> Variant:
	if seconds < 0.0:
		return null
	return roundi(seconds * 1000.0)
