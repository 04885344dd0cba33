extends "peer_suite.gd"
# A host that loads a level, or loses its network.


func test_a_reliable_call_leaves_before_the_frame_ends() -> void:
	var all := await party(2)
	all[0].note.rpc("load the level")
	var deadline := Time.get_ticks_msec() + DEADLINE_MS
	while not all[1].events and Time.get_ticks_msec() < deadline:
		all[1].api.poll()
	expect(all[1].events, [["note", "load the level"]])


func test_a_session_outlasts_an_outage_that_replaces_a_host_without_a_peer() -> void:
	var line := Line.new()
	var client := new_client()
	client._context.platform = line
	var host := new_player(await client.create("game", {"private": true}))
	var guest := new_player(await new_client().join(host.room.id))
	await until_seen(guest, "connected_to_server")
	var plain_host := await client.create("game", {"private": true})
	var plain_guest := await new_client().join(plain_host.id)
	line.is_cut = true
	for room: RoomraftRoom in [host.room, plain_host]:
		room._seat.link._socket.close()
	await until(func() -> bool: return plain_guest.state.host == plain_guest.player_id)
	line.is_cut = false
	host.events.clear()
	guest.events.clear()
	await expect_undisturbed(host, guest)


class Line:
	extends "res://addons/roomraft/internal/platform.gd"

	var is_cut := false

	func new_socket() -> _Socket:
		return DeadSocket.new() if is_cut else super()


class DeadSocket:
	extends "res://addons/roomraft/internal/socket.gd"

	func open(_url: String, _bytes_max: int, _tls_options: TLSOptions) -> Error:
		return ERR_CANT_CONNECT
