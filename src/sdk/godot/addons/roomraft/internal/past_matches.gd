extends RefCounted
# What a client remembers of its matches for later searches.

const REMEMBERED_MAX := 8

# The queue knows a player without a login only by these.
var room_ids: Array[String] = []

# By queue: the token that proves how long the player has waited for a match that has not filled.
var _waits := {}


func add(room_id: String) -> void:
	room_ids.erase(room_id)
	room_ids.append(room_id)
	room_ids = room_ids.slice(-REMEMBERED_MAX)


func on_ended(room_id: String, error: RoomraftError, queue := "", resume := "") -> void:
	add(room_id)
	if error and error.reason == "unfilled":
		_waits[queue] = resume


func take_wait(queue: String) -> String:
	var resume: String = _waits.get(queue, "")
	_waits.erase(queue)
	return resume
