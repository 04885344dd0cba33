extends "peer_suite.gd"
# How sessions begin and end. The engine must print no error.

const HOST_HAS_GONE := [["peer_disconnected", 1], ["server_disconnected", 0]]


func test_a_failed_join_gives_connection_failed() -> void:
	var player := new_player(await new_client().join("nonsense"))
	await until_seen(player, "connection_failed")
	expect([player.events.size(), player.peer.room.error.code], [1, "NOT_FOUND"])


func test_a_queues_match_has_one_host() -> void:
	var searches := [0, 1].map(
		func(_seat: int) -> Array: return started(new_client().find_match.bind("duel"))
	)
	await until(func() -> bool: return searches[0] and searches[1])
	var first := new_player(searches[0][0])
	var second := new_player(searches[1][0])
	await until_seen(first, "peer_connected", second.id)
	await until_seen(second, "peer_connected", first.id)
	expect(mini(first.id, second.id), 1)


func test_a_guests_last_call_arrives_before_its_departure() -> void:
	var all := await party(3)
	all[1].note.rpc("bye")
	all[1].peer.close()
	for other: Player in [all[0], all[2]]:
		await until_seen(other, "peer_disconnected", all[1].id)
		expect(other.events, [["note", "bye"], ["peer_disconnected", all[1].id]])
	expect(all[1].events, [["server_disconnected", 0]])


func test_a_host_that_frees_its_peer_ends_the_session_after_its_last_call() -> void:
	var all := await party(3)
	all[0].note.rpc("bye")
	all[0].api.multiplayer_peer = null
	for guest: Player in all.slice(1):
		await until_seen(guest, "server_disconnected")
		expect(guest.events, [["note", "bye"]] + HOST_HAS_GONE)
	for player: Player in all:
		await until(func() -> bool: return player.room.status == RoomraftRoom.Status.LEFT)


func test_a_disconnected_guest_gets_the_last_call_and_loses_its_seat() -> void:
	var all := await party(3)
	all[0].note.rpc_id(all[1].id, "out")
	all[0].peer.disconnect_peer(all[1].id)
	await until_seen(all[1], "server_disconnected")
	await until_seen(all[2], "peer_disconnected", all[1].id)
	expect(all[1].events, [["note", "out"]] + HOST_HAS_GONE)
	expect_error(all[1].room.error, "REMOVED", "the host has disconnected this player")


func test_a_forced_disconnect_gives_the_host_no_signal() -> void:
	var all := await party(2)
	all[0].peer.disconnect_peer(all[1].id, true)
	await until_seen(all[1], "server_disconnected")
	expect(all[0].events, [])


func test_another_host_ends_the_session() -> void:
	var all := await party(2)
	all[0].room.send("handOver")
	for player: Player in all:
		await until_seen(player, "server_disconnected")
	expect(all[0].events[0], ["peer_disconnected", all[1].id])


func test_a_handler_may_free_the_peer() -> void:
	var all := await party(3)
	var host := all[0]
	host.api.peer_disconnected.connect(func(_id: int) -> void: host.api.multiplayer_peer = null)
	all[1].peer.close()
	await until_seen(all[2], "server_disconnected")


func test_a_restarted_guest_is_a_new_peer_and_gets_the_world() -> void:
	var all := await party(2)
	all[0].is_playing = true
	await until(func() -> bool: return all[1].world().size() > 2)
	all[0].is_playing = false
	var again := new_player(await new_client().reconnect(all[1].room.token))
	await until(func() -> bool: return again.world() == all[0].world())
	expect(all[0].events, [["peer_disconnected", all[1].id], ["peer_connected", again.id]])


func test_a_restarted_host_disconnects_its_former_guests() -> void:
	var all := await party(2)
	var again := new_player(await new_client().reconnect(all[0].room.token))
	await until_seen(all[1], "server_disconnected")
	expect([again.id, again.events], [1, []])


func test_a_host_that_refuses_connections_locks_the_room() -> void:
	var host := new_player(await new_room())
	var seated := await new_client().join(host.room.id)
	host.api.refuse_new_connections = true
	await until(func() -> bool: return host.room.state.locked)
	for room: RoomraftRoom in [seated, await new_client().join(host.room.id)]:
		await until_seen(new_player(room), "connection_failed")
	expect_error(seated.error, "REMOVED", "refuses new connections")
	host.api.refuse_new_connections = false
	await until(func() -> bool: return not host.room.state.locked)
	await until_seen(new_player(await new_client().join(host.room.id)), "connected_to_server")


func test_a_guest_waits_for_a_host_that_makes_its_peer_late() -> void:
	var room := await new_room()
	var heard := messages_of(room)
	var guest := new_player(await new_client().join(room.id))
	await until(func() -> bool: return heard.size() > 1)
	new_player(room)
	await until_seen(guest, "connected_to_server")


func test_the_host_knows_each_peers_player_and_a_guest_only_the_host() -> void:
	var all := await party(3)
	var peers := all.map(func(player: Player) -> int: return player.id)
	var players := all.map(func(player: Player) -> String: return player.room.player_id)
	expect(peers.map(all[1].peer.player_id), [players[0], players[1], ""])
	all[2].peer.close()
	await until_seen(all[0], "peer_disconnected", peers[2])
	expect(peers.map(all[0].peer.player_id), players)


func test_the_engines_authentication_admits_only_the_right_password() -> void:
	var host := new_player(await new_room())
	host.api.auth_timeout = 0
	host.api.auth_callback = _check_password.bind(host)
	for password: String in ["wrong", "right"]:
		var guest := new_player(await new_client().join(host.room.id))
		guest.api.auth_timeout = 0
		guest.api.auth_callback = _check_password.bind(guest)
		await guest.api.peer_authenticating
		guest.api.send_auth(1, password.to_utf8_buffer())
		guest.api.complete_auth(1)
		await until(func() -> bool: return not guest.events.is_empty())
		expect(guest.has_seen("connected_to_server"), password == "right")


func test_calls_of_many_frames_arrive_whole() -> void:
	var all := await party(2)
	var bytes := Crypto.new().generate_random_bytes(60_000)
	for player: Player in all:
		player.note.rpc(bytes)
	for player: Player in all:
		await until_seen(player, "note", bytes)


func test_the_unreliable_packets_of_a_slow_frame_stay_together() -> void:
	var all := await party(2)
	var heard := []
	all[1].api.peer_packet.connect(
		func(_id: int, bytes: PackedByteArray) -> void: heard.append(bytes[0])
	)
	while heard.is_empty():
		all[0].api.send_bytes([1], 0, MultiplayerPeer.TRANSFER_MODE_UNRELIABLE)
		OS.delay_msec(120)
		all[0].api.send_bytes([2], 0, MultiplayerPeer.TRANSFER_MODE_UNRELIABLE)
		await get_tree().process_frame
	expect(heard[0], 1)


func test_an_unreadable_frame_disconnects_only_its_sender() -> void:
	var all := await party(2)
	await expect_kick(all[0], [2, "of a later build"], "has version 2 instead of 1")
	for data: Variant in [null, [], [1], [1, 5, 0, 1.5, 0, 0, 0, ""], [1, 1, 0, 1, 0, 0, 0, ""]]:
		await expect_kick(all[0], data, "a frame cannot be read")
	await expect_kick(all[0], [1, all[1].id, 0, 1 << 40, 0, 0, 0, ""], "has disconnected")
	await expect_undisturbed(all[0], all[1])


func test_a_connected_guest_that_sends_an_unreadable_frame_is_disconnected() -> void:
	var all := await party(3)
	all[1].room.send("emit", {"type": "peer", "to": "all", "data": "nonsense"})
	await until_seen(all[2], "peer_disconnected", all[1].id)
	await until_seen(all[1], "server_disconnected")
	all[0].events.clear()
	all[2].events.clear()
	await expect_undisturbed(all[0], all[2])


func test_the_engines_poll_reads_from_the_network_without_a_frame() -> void:
	var all := await party(2)
	all[0].note.rpc("bye")
	all[0].peer.close()
	var deadline := Time.get_ticks_msec() + DEADLINE_MS
	while not all[1].has_seen("note", "bye") and Time.get_ticks_msec() < deadline:
		all[1].api.poll()
	expect(all[1].has_seen("note", "bye"), true)


func test_a_handler_that_polls_the_room_keeps_its_messages_in_order() -> void:
	var room := await new_room()
	room.message_received.connect(
		func(_type: String, _data: Variant) -> void:
			OS.delay_msec(20)
			room.poll()
	)
	var heard := messages_of(room)
	for type: String in ["a", "b", "c"]:
		room.send("emit", {"type": type, "to": "all"})
	await until(func() -> bool: return heard.size() == 3)
	expect(heard.map(func(message: Array) -> String: return message[0]), ["a", "b", "c"])


func _check_password(id: int, password: PackedByteArray, player: Player) -> void:
	if password.get_string_from_utf8() == "right":
		player.api.complete_auth(id)
	else:
		player.api.disconnect_peer(id)
