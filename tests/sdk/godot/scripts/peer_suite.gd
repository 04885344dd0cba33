extends "suite.gd"
# The base of the tests of RoomraftPeer on real servers.

const Player := preload("peer_player.gd")


func new_player(room: RoomraftRoom = null) -> Player:
	var player := Player.new()
	player.name = "Player%d" % get_child_count()
	add_child(player)
	if room:
		player.connect_to(room)
	return player


func new_room() -> RoomraftRoom:
	return await new_client().join_or_create("game", {"private": true})


# A host and its guests, who know each other and have recorded no event yet.
func party(size: int) -> Array[Player]:
	var all: Array[Player] = [new_player(await new_room())]
	while all.size() < size:
		all.append(new_player(await new_client().join(all[0].room.id)))
	for player: Player in all:
		await until(func() -> bool: return player.api.get_peers().size() == size - 1)
		player.events.clear()
	return all


func until_seen(player: Player, event: String, value: Variant = 0) -> void:
	await until(player.has_seen.bind(event, value))


# A player who has no peer sends the host this frame, and is kicked.
func expect_kick(host: Player, data: Variant, part_of_reason: String) -> void:
	var room := await new_client().join(host.room.id)
	room.send("emit", {"type": "peer", "to": "others", "data": data})
	await until(func() -> bool: return room.status == RoomraftRoom.Status.LEFT)
	expect_error(room.error, "REMOVED", part_of_reason)


func expect_undisturbed(host: Player, guest: Player) -> void:
	guest.note.rpc_id(1, "ping")
	host.note.rpc_id(guest.id, "pong")
	await until(func() -> bool: return host.events and guest.events)
	expect([host.events, guest.events], [[["note", "ping"]], [["note", "pong"]]])
