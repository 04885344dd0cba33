class_name RoomraftRoomList
extends RefCounted
## A list of rooms that stays current, also when its server is lost. See
## [method RoomraftClient.watch_rooms].

## [member rooms] has changed.
signal changed(rooms: Array[Dictionary])

const _ListWatch := preload("internal/list_watch.gd")

## The rooms, oldest first. Each has [code]room_id[/code], [code]room_type[/code],
## [code]player_count[/code], [code]max_players[/code], [code]locked[/code] and
## [code]metadata[/code].
var rooms: Array[Dictionary] = []
## Why there is no first list, or [code]null[/code].
var error: RoomraftError

var _watch: _ListWatch


func _init(watch: _ListWatch) -> void:
	_watch = watch
	watch.changed.connect(_on_changed)


## Stops watching, and closes the list's connection.
func stop() -> void:
	_watch.stop()


func _on_changed(current: Array[Dictionary]) -> void:
	rooms = current
	changed.emit(rooms)
