extends "peer_suite.gd"
# What the peer refuses with an error.

var _errors := Errors.new()


class Errors:
	extends Logger
	var text := ""

	func _log_error(
		_function: String,
		_file: String,
		_line: int,
		code: String,
		_rationale: String,
		_notifies_editor: bool,
		_type: int,
		_backtraces: Array[ScriptBacktrace]
	) -> void:
		text += code


func _enter_tree() -> void:
	OS.add_logger(_errors)


func _exit_tree() -> void:
	OS.remove_logger(_errors)


func test_a_room_of_another_kind_gives_connection_failed() -> void:
	var player := new_player(await new_client().join_or_create("relay"))
	await until_seen(player, "connection_failed")
	_expect_printed("needs a room of the kind sync")
	await until(func() -> bool: return player.room.status == RoomraftRoom.Status.LEFT)


func test_a_spectator_gets_connection_failed() -> void:
	var room := await new_client().join_or_create("seen")
	await until_seen(new_player(await new_client().spectate(room.id)), "connection_failed")
	_expect_printed("a spectator has none")


func test_a_packet_that_does_not_fit_is_refused() -> void:
	var all := await party(2)
	var peer := all[0].peer
	var bytes := PackedByteArray()
	bytes.resize(11_997)
	peer.transfer_mode = MultiplayerPeer.TRANSFER_MODE_UNRELIABLE
	expect(peer.put_packet(bytes), ERR_INVALID_PARAMETER)
	_expect_printed("1 to 11996 bytes")
	bytes.resize((4 << 20) + 1)
	peer.transfer_mode = MultiplayerPeer.TRANSFER_MODE_RELIABLE
	expect(peer.put_packet(bytes), ERR_INVALID_PARAMETER)
	_expect_printed("1 to 4194304 bytes")
	peer.transfer_channel = 256
	expect(peer.put_packet([1]), ERR_INVALID_PARAMETER)
	_expect_printed("channels 0 to 255")
	await expect_undisturbed(all[0], all[1])


func test_a_guest_leaves_a_host_of_another_version() -> void:
	var room := await new_room()
	var guest := new_player(await new_client().join(room.id))
	room.send("emit", {"type": "peer", "to": "others", "data": [2]})
	await until_seen(guest, "connection_failed")
	_expect_printed("has version 2 instead of 1")


func test_a_body_that_is_damaged_or_inflates_too_far_disconnects_only_its_sender() -> void:
	var all := await party(2)
	var too_large := PackedByteArray([0, 0, 0, 0])
	too_large.encode_u16(2, 11_997)
	too_large.resize(12_001)
	var bodies := ["?", "AAAA"]
	for body: PackedByteArray in [too_large, [0, 0, 2, 0, 1], [0, 0, 0, 0], [4, 0, 1, 0, 1]]:
		bodies.append(Marshalls.raw_to_base64(body.compress(FileAccess.COMPRESSION_DEFLATE)))
	for body: String in bodies:
		await expect_kick(all[0], [1, 5, 0, 1, 0, 0, 0, body], "a frame cannot be read")
	await expect_undisturbed(all[0], all[1])


func _expect_printed(part: String) -> void:
	if part not in _errors.text:
		fail("no error has: " + part)
