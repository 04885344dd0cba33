extends Node
# One player of run.mjs. In each frame the host moves its nodes and sends the time, and each guest
# sends an input. The host prints its room, and when the measurement begins and ends. Each guest
# then prints the delays of the updates that it got, in ms.

const WARM_UP_SECONDS := 2.0

var _settings: Dictionary = JSON.parse_string(OS.get_cmdline_user_args()[0])
var _things: Array[Node2D] = []
var _delays_ms := []


func _ready() -> void:
	for number: int in int(_settings.things):
		_things.append(_new_thing(number))
		add_child(_things[-1])
	multiplayer.multiplayer_peer = await _new_peer()
	if not multiplayer.is_server():
		# So the wait for its next frame takes every value, and does not depend on when it started.
		Engine.max_fps += 1
		return
	while multiplayer.get_peers().size() < _settings.players - 1:
		await multiplayer.peer_connected
	await get_tree().create_timer(WARM_UP_SECONDS).timeout
	print("begin")
	_begin.rpc()
	await get_tree().create_timer(_settings.seconds).timeout
	print("end")
	_report.rpc()


func _process(_delta: float) -> void:
	if multiplayer.get_peers().is_empty():
		return
	if multiplayer.is_server():
		for thing: Node2D in _things:
			thing.position += Vector2(randf(), randf())
		_update.rpc(Time.get_unix_time_from_system())
	else:
		_steer.rpc_id(1, Vector2(randf(), randf()))


@rpc("reliable")
func _begin() -> void:
	_delays_ms.clear()


@rpc("reliable")
func _report() -> void:
	print(JSON.stringify(_delays_ms))


@rpc("unreliable_ordered")
func _update(sent_at: float) -> void:
	_delays_ms.append((Time.get_unix_time_from_system() - sent_at) * 1000)


@rpc("any_peer", "unreliable_ordered")
func _steer(_direction: Vector2) -> void:
	pass


func _new_peer() -> MultiplayerPeer:
	if _settings.is_enet:
		return _new_enet_peer(_settings.address.get_slice(":", 1).to_int())
	var client := RoomraftClient.new()
	client.addresses = [_settings.address]
	add_child(client)
	if _settings.room:
		return RoomraftPeer.new(await client.join(_settings.room))
	var room := await client.join_or_create("game")
	print(room.id)
	return RoomraftPeer.new(room)


func _new_enet_peer(port: int) -> MultiplayerPeer:
	var peer := ENetMultiplayerPeer.new()
	if _settings.room:
		peer.create_client("127.0.0.1", port)
	else:
		peer.set_bind_ip("127.0.0.1")
		peer.create_server(port)
		print("enet")
	return peer


func _new_thing(number: int) -> Node2D:
	var config := SceneReplicationConfig.new()
	config.add_property(^":position")
	var synchronizer := MultiplayerSynchronizer.new()
	synchronizer.name = "Synchronizer"
	synchronizer.replication_config = config
	var thing := Node2D.new()
	thing.name = str(number)
	thing.add_child(synchronizer)
	return thing
