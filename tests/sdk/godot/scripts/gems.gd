extends "suite.gd"
# Instances of the example `gems`, each in a branch of the tree of its own.

var _paths: Array[NodePath] = []


func _exit_tree() -> void:
	for path: NodePath in _paths:
		get_tree().set_multiplayer(null, path)


func test_a_guest_joins_by_the_code_collects_a_gem_and_hosts_when_its_host_has_left() -> void:
	var host := _start("Host")
	var guest := _start("Guest")
	var code := await _host(host)
	await _enter(guest, "nonsense")
	expect("There is no room" in guest.get_node("Status").text, true)
	await _enter(guest, " %s " % code.to_lower())
	await until(func() -> bool: return _runners(guest).size() == 2)
	var path := "Game/Runners/%d" % guest.multiplayer.get_unique_id()

	var start: Vector2 = host.get_node(path).position
	Input.action_press("ui_right")
	await until(func() -> bool: return host.get_node(path).position.x > start.x + 10)
	Input.action_release("ui_right")
	host.get_node("Game/Runners/1").position = Vector2.ZERO
	host.get_node("Game/Gem").position = Vector2(1_000, 500)
	guest.get_node(path).position = Vector2(1_000, 500)
	await until(func() -> bool: return guest.get_node(path + "/Score").text != "0")
	var gem: Node2D = host.get_node("Game/Gem")
	await until(func() -> bool: return guest.get_node("Game/Gem").position == gem.position)

	var late := _start("Late")
	await _enter(late, code)
	await until(func() -> bool: return _runners(late).size() == 3)
	await until(func() -> bool: return late.get_node(path + "/Score").text != "0")

	host.multiplayer.multiplayer_peer.close()
	await until(func() -> bool: return guest.get_node("Menu").visible)
	await until(func() -> bool: return _runners(host).is_empty() and _runners(guest).is_empty())
	await _enter(host, await _host(guest))
	await until(func() -> bool: return _runners(host).size() == 2)
	host.multiplayer.multiplayer_peer.close()
	await until(func() -> bool: return _runners(guest).size() == 1)


func _start(instance: String) -> Node:
	var lobby: Node = load("res://gems/lobby.tscn").instantiate()
	lobby.name = instance
	_paths.append(NodePath("%s/%s" % [get_path(), instance]))
	get_tree().set_multiplayer(SceneMultiplayer.new(), _paths[-1])
	add_child(lobby)
	return lobby


func _host(lobby: Node) -> String:
	var status: Label = lobby.get_node("Status")
	lobby.get_node("Menu/Host").pressed.emit()
	await until(func() -> bool: return status.text.begins_with("Code: "))
	return status.text.trim_prefix("Code: ")


func _enter(lobby: Node, code: String) -> void:
	var status: Label = lobby.get_node("Status")
	status.text = ""
	lobby.get_node("Menu/Code").text_submitted.emit(code)
	await until(func() -> bool: return not status.text.is_empty())


func _runners(lobby: Node) -> Array[Node]:
	return lobby.get_node("Game/Runners").get_children()
