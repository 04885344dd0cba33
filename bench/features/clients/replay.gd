extends SceneTree
# Times the client on the recordings in the file that is the argument, and prints each figure as a
# line of JSON.

const MEASURE_MS := 100.0


func _initialize() -> void:
	await process_frame
	var path := OS.get_cmdline_user_args()[0]
	for recording: Dictionary in JSON.parse_string(FileAccess.get_file_as_string(path)):
		var messages: Array = recording.messages.map(Marshalls.base64_to_raw)
		var case := "%s, %s" % [recording.shape, recording.change]
		if recording.change == "all move":
			var twice := [messages[0], messages[0]]
			await _measure("whole state, " + recording.shape, recording.size, twice, _patch_cost)
		await _measure("patch, " + case, recording.size, messages, _patch_cost)
		if recording.change.ends_with("move"):
			await _measure("frame, " + case, recording.size, messages, _frame_cost)
	quit()


func _measure(feature: String, size: int, messages: Array, turn: Callable) -> void:
	var costs := []
	var end := _cpu_ms() + MEASURE_MS
	while _cpu_ms() < end:
		var server := Server.new()
		var room := await server.join(root)
		# The join resumes this within a poll, and polls do not nest.
		await process_frame
		server.give(messages[0])
		costs.append(turn.call(server, room, messages.slice(1)))
		server.client.queue_free()
		await process_frame
	costs.sort()
	var cost: float = costs[costs.size() >> 1]
	print(JSON.stringify({"feature": feature, "via": "Godot", "size": size, "cost": cost}))


func _patch_cost(server: Server, _room: RoomraftRoom, patches: Array) -> float:
	var began := _cpu_ms()
	for patch: PackedByteArray in patches:
		server.give(patch)
	return (_cpu_ms() - began) / patches.size()


# With 30 ticks and 60 frames a second. The patches are not counted.
func _frame_cost(server: Server, room: RoomraftRoom, patches: Array) -> float:
	var read := func(it: RoomraftRoom) -> Variant: return it.state.things
	var shown := RoomraftInterpolation.new(room, read)
	shown.delay = 0.025
	var ms := 0.0
	for tick: int in patches.size():
		server.give(patches[tick])
		var began := _cpu_ms()
		server.give('[3,"$tick",[%d,30]]' % (tick + 1))
		for _frame: int in 2:
			shown.value()
			server.now += 1000.0 / 60.0
		ms += _cpu_ms() - began
	return ms / patches.size() / 2.0


# Linux brings a thread's time up to date when the thread sleeps.
func _cpu_ms() -> float:
	OS.delay_usec(1)
	return (
		(
			FileAccess
			. open("/proc/self/schedstat", FileAccess.READ)
			. get_line()
			. get_slice(" ", 0)
			. to_int()
		)
		/ 1e6
	)


# Lets one client in, on virtual time.
class Server:
	extends "res://addons/roomraft/internal/platform.gd"

	var now := 0.0
	var client := RoomraftClient.new()
	var _socket := Socket.new()

	func join(parent: Node) -> RoomraftRoom:
		client.addresses = ["unused"]
		client._context.platform = self
		parent.add_child(client)
		return await client.join_or_create("world")

	func give(message: Variant) -> void:
		_socket.incoming.append(message)
		client._loop.poll()

	func now_ms() -> float:
		return now

	func new_socket() -> _Socket:
		return _socket


class Socket:
	extends "res://addons/roomraft/internal/socket.gd"

	const SEAT := {"roomId": "room", "playerId": "ada", "sessionToken": "token"}

	var incoming := []

	func open(_url: String, _bytes_max: int, _tls_options: TLSOptions) -> Error:
		return OK

	func state() -> WebSocketPeer.State:
		return WebSocketPeer.STATE_OPEN

	func poll() -> Array:
		var packets := incoming
		incoming = []
		return packets

	func send(text: String) -> Error:
		var packet: Array = JSON.parse_string(text)
		if packet[0] == 0:
			incoming.append(JSON.stringify([1, int(packet[1]), SEAT]))
		return OK

	func close() -> void:
		pass
