extends "suite.gd"
# Plays on real servers with the rooms of tests/sdk/godot/game.rs.


func test_a_state_of_30_mib_arrives() -> void:
	var bytes := 30.0 * 1024 * 1024
	var room := await new_client().join_or_create("map", {"private": true, "options": bytes})
	expect([room.error, len(room.state.tiles)], [null, int(bytes)])


func test_a_state_above_the_clients_limit_is_named() -> void:
	var client := new_client()
	client.download_bytes_max = 65_536
	var room := await client.join_or_create("map", {"private": true, "options": 100_000})
	expect_error(room.error, "INVALID_REQUEST", "download_bytes_max")


func test_a_named_room_shows_each_player_its_own_view() -> void:
	var room := await new_client().join_named("town", "old")
	var spectator := await new_client().spectate(room.id)
	await until(func() -> bool: return room.own != null)
	expect([room.own, spectator.own, spectator.state], [room.player_id, null, room.state])
