extends "suite.gd"
# The arguments are a server with the room type "solo" for one player, and an unused address.


func test_a_wrong_address_is_named() -> void:
	var client := new_client()
	client.timeout = 2.0
	client.addresses = [arguments[1]]
	expect_error((await client.join("any")).error, "CONNECTION_CLOSED", arguments[1])


func test_a_full_room_is_named_until_a_freed_client_has_left_it() -> void:
	var first := new_client()
	var id := (await first.join_or_create("solo")).id
	var refused := await new_client().join(id)
	expect_error(refused.error, "NOT_FOUND", "full")
	expect([refused.status, refused.send("wave")], [RoomraftRoom.Status.LEFT, false])
	var list := await new_client().watch_rooms({"room_type": "solo"})
	await until(func() -> bool: return list.rooms and list.rooms[0].player_count == 1)
	first.queue_free()
	await until(func() -> bool: return not list.rooms or list.rooms[0].player_count == 0)
