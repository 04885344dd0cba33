extends Node
# One instance of a game that uses the engine's multiplayer, in a branch of the tree of its own.

var peer: RoomraftPeer:
	get:
		return api.multiplayer_peer as RoomraftPeer
var api := SceneMultiplayer.new()
var id := 0
var room: RoomraftRoom
# The engine's signals and the notes, each as `[name, value]`.
var events := []
# While set, it calls all others in each frame, and as the host it changes the world.
var is_playing := false
var sent_count := 0
# By sender, the number of the last call.
var counts := {}
var glances := {}

var _spawner := MultiplayerSpawner.new()
var _things := Node.new()


func _enter_tree() -> void:
	get_tree().set_multiplayer(api, get_path())


func _ready() -> void:
	_things.name = "Things"
	add_child(_things)
	_spawner.name = "Spawner"
	_spawner.spawn_function = _new_thing
	add_child(_spawner)
	_spawner.spawn_path = _things.get_path()
	for event: String in ["peer_connected", "peer_disconnected"]:
		api.connect(event, _record.bind(event))
	for event: String in ["connected_to_server", "connection_failed", "server_disconnected"]:
		api.connect(event, _record.bind(0, event))


func _exit_tree() -> void:
	get_tree().set_multiplayer(null, get_path())


func _process(_delta: float) -> void:
	if not is_playing:
		return
	sent_count += 1
	count.rpc(sent_count, Crypto.new().generate_random_bytes(1 if sent_count % 100 else 15_000))
	glance.rpc(sent_count)
	if id == 1:
		_spawner.spawn(sent_count)
		_things.get_child(0).position.x += 1
		if _things.get_child_count() > 4:
			_things.get_child(1).free()


func connect_to(joined: RoomraftRoom) -> void:
	room = joined
	api.multiplayer_peer = RoomraftPeer.new(room)
	id = api.get_unique_id()


func has_seen(event: String, value: Variant = 0) -> bool:
	return [event, value] in events


func world() -> Array:
	return _things.get_children().map(
		func(thing: Node2D) -> Array: return [thing.name, thing.position.x]
	)


@rpc("any_peer", "reliable")
func note(value: Variant) -> void:
	_record(value, "note")


@rpc("any_peer", "reliable")
func count(number: int, _load: PackedByteArray) -> void:
	var sender := api.get_remote_sender_id()
	if number != counts.get(sender, 0) + 1:
		push_error("reliable call %d came after %d" % [number, counts.get(sender, 0)])
	counts[sender] = number


@rpc("any_peer", "unreliable")
func glance(number: int) -> void:
	var sender := api.get_remote_sender_id()
	if number <= glances.get(sender, 0):
		push_error("unreliable call %d came after %d" % [number, glances[sender]])
	glances[sender] = number


func _record(value: Variant, event: String) -> void:
	events.append([event, value])


func _new_thing(number: int) -> Node:
	var config := SceneReplicationConfig.new()
	config.add_property(^":position")
	var synchronizer := MultiplayerSynchronizer.new()
	synchronizer.name = "Synchronizer"
	synchronizer.replication_config = config
	var thing := Node2D.new()
	thing.name = str(number)
	thing.add_child(synchronizer)
	return thing
