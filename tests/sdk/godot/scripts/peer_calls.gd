extends "peer_suite.gd"
# Three players call each other in each frame, while the host spawns, moves and frees nodes.


func test_calls_and_nodes_outlast_faults() -> void:
	var all := await party(3)
	for player: Player in all:
		player.is_playing = true
	await _play_on(all)
	for player: Player in all.slice(0, 2):
		player.room._seat.link.close()
		await _play_on(all)
	for action: String in ["kill", "drain"]:
		await lose_server(action, all[0].room)
		await _play_on(all)
	await _expect_level(all)


# The second argument is the server's rate.
func test_no_limit_is_exceeded() -> void:
	var all := await party(3)
	var errors := []
	for player: Player in all:
		expect(player.room.packet_rate_max(), int(arguments[1]))
		player.room.error_received.connect(func(error: RoomraftError) -> void: errors.append(error))
		player.is_playing = true
	# More than the room lets a guest send in a burst.
	all[1].note.rpc_id(1, Crypto.new().generate_random_bytes(120_000))
	await until(func() -> bool: return all[0].sent_count > 180)
	for player: Player in all:
		player.is_playing = false
	await until(func() -> bool: return not all[0].events.is_empty())
	all[0].events.clear()
	await _expect_level(all)
	expect(errors, [])


# Waits until each player has new calls of both modes from each other one.
func _play_on(all: Array[Player]) -> void:
	var wanted := all[0].sent_count + 10
	for player: Player in all:
		for calls: Dictionary in [player.counts, player.glances]:
			await until(func() -> bool: return calls.size() == 2 and calls.values().min() > wanted)


func _expect_level(all: Array[Player]) -> void:
	for player: Player in all:
		player.is_playing = false
	for player: Player in all:
		var sent := [all[0].sent_count, all[0].sent_count]
		await until(func() -> bool: return player.counts.values() == sent)
		await until(func() -> bool: return player.world() == all[0].world())
		expect(player.events, [])
