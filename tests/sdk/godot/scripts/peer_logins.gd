extends "peer_suite.gd"
# With a login, a player who returns has the same id. The server admits guests.


func test_a_guest_that_returns_before_the_hosts_next_poll_keeps_its_new_seat() -> void:
	var host := new_player(await _logged_in("a").join_or_create("game"))
	var client := _logged_in("b")
	var guest := new_player(await client.join(host.room.id))
	await until_seen(host, "peer_connected", guest.id)
	get_tree().multiplayer_poll = false
	await guest.room.leave()
	await until(func() -> bool: return host.room.state.players.size() == 1)
	var room := await client.join(host.room.id)
	await until(func() -> bool: return host.room.state.players.size() == 2)
	get_tree().multiplayer_poll = true
	await until_seen(host, "peer_disconnected", guest.id)
	var again := new_player(room)
	await until(func() -> bool: return not again.events.is_empty())
	expect(again.events[0], ["connected_to_server", 0])


func _logged_in(letter: String) -> RoomraftClient:
	var client := new_client()
	client.login_token = "guest:" + letter.repeat(32)
	return client
