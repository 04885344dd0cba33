extends Node2D
# Runners race for a gem. This script and `runner.gd` use only the engine's multiplayer.
#
# Start a server with the `--room` of src/guide/godot.md, and then twice:
#   godot --path src/sdk/godot gems/lobby.tscn

const Runner := preload("runner.gd")
const RUNNER := preload("runner.tscn")

const FIELD := Rect2(50, 150, 1_050, 450)
const REACH := 30.0


func _ready() -> void:
	multiplayer.peer_connected.connect(_add_runner)
	multiplayer.peer_disconnected.connect(_remove_runner)
	multiplayer.server_disconnected.connect(_clear)


func _process(_delta: float) -> void:
	for runner: Runner in $Runners.get_children():
		if multiplayer.is_server() and runner.position.distance_to($Gem.position) < REACH:
			_move_gem()
			runner.set_score.rpc(runner.score + 1)


# The lobby calls this on the host.
func start() -> void:
	_move_gem()
	_add_runner(1)


func _add_runner(peer: int) -> void:
	if not multiplayer.is_server():
		return
	for runner: Runner in $Runners.get_children():
		runner.set_score.rpc_id(peer, runner.score)
	var newcomer := RUNNER.instantiate()
	newcomer.name = str(peer)
	$Runners.add_child(newcomer)


func _remove_runner(peer: int) -> void:
	if multiplayer.is_server():
		$Runners.get_node(str(peer)).queue_free()


func _clear() -> void:
	for runner: Runner in $Runners.get_children():
		runner.queue_free()


func _move_gem() -> void:
	$Gem.position = FIELD.position + FIELD.size * Vector2(randf(), randf())
