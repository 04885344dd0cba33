extends Node

signal hosted

var client := RoomraftClient.new()


func _ready() -> void:
	client.addresses = ["127.0.0.1:3000"]
	add_child(client)
	$Menu/Host.pressed.connect(host)
	$Menu/Code.text_submitted.connect(join)
	multiplayer.connection_failed.connect(show_menu.bind("The host is not there"))
	multiplayer.server_disconnected.connect(show_menu.bind("The game has ended"))


func host() -> void:
	$Menu.hide()
	play(await client.join_or_create("game", {"private": true}))


func join(code: String) -> void:
	$Menu.hide()
	play(await client.join(code.strip_edges()))


func play(room: RoomraftRoom) -> void:
	if room.error:
		show_menu(room.error.message)
		return
	multiplayer.multiplayer_peer = RoomraftPeer.new(room)
	$Status.text = "Code: " + room.id
	if multiplayer.is_server():
		hosted.emit()


func show_menu(reason: String) -> void:
	$Status.text = reason
	$Menu.show()
