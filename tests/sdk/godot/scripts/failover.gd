extends "suite.gd"
# Plays in a shop while its servers are lost.

var _receipts: Array[bool] = []
var _is_done := false


func test_each_request_is_handled_once_through_a_kill_and_a_drain() -> void:
	var room := await new_client().join_or_create("shop", {"private": true})
	var uncertain := recorded(room.messages_uncertain)
	expect_error((await room.request("refuse")).error, "REFUSED", "not for sale")
	var lanes := ["a", "b", "c"].map(
		func(lane: String) -> Array: return started(_buy.bind(room, lane))
	)
	for action: String in ["kill", "drain", ""]:
		var count := _receipts.size()
		await until(func() -> bool: return _receipts.size() > count + 10)
		if action:
			await lose_server(action, room)
	_is_done = true
	await until(func() -> bool: return [] not in lanes)
	expect([false in _receipts, len(room.state.bought), uncertain], [false, _receipts.size(), []])


func test_a_restarted_game_resumes_its_seat_although_its_address_is_dead() -> void:
	var room := await new_client().join_or_create("shop", {"private": true})
	await room.request("buy", {"id": "hat"})
	var restarted := new_client()
	restarted.addresses = [room.address]
	await lose_server("kill", room)
	restarted.addresses.append(room.address)
	var resumed := await restarted.reconnect(room.token)
	expect([resumed.player_id, resumed.state], [room.player_id, {"bought": ["hat"]}])


func _buy(room: RoomraftRoom, lane: String) -> bool:
	while not _is_done:
		var id := "%s-%d" % [lane, _receipts.size()]
		var result := await room.request("buy", {"id": id})
		if result.error:
			fail(str(result.error))
			break
		_receipts.append(room.state.bought[result.value - 1] == id)
	return true
