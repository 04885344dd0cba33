class_name RoomraftClient
extends Node
## Connects to roomraft servers, and owns the rooms, lists and searches that it starts.
##
## Await each call, and check the [code]error[/code] of what it returns:
## [codeblock]
## var room := await client.join_or_create("relay")
## if room.error:
##     print(room.error)
## [/codeblock]
## The client works while the tree is paused, and ignores [member Engine.time_scale]. Freeing it
## leaves its rooms, and its open calls fail with [code]CANCELLED[/code]. If it is freed with its
## parent, they never return. Use it only on the main thread.

## Reports on a [method find_match] about every three seconds. [param status] has
## [code]waited_ms[/code], and if they are known [code]expected_ms[/code], [code]players[/code] and
## [code]party[/code].
signal queue_updated(queue: String, status: Dictionary)

const _Context := preload("internal/context.gd")
const _Fields := preload("internal/fields.gd")
const _ListWatch := preload("internal/list_watch.gd")
const _Loop := preload("internal/loop.gd")
const _Query := preload("internal/query.gd")
const _Seat := preload("internal/seat.gd")
const _Task := preload("internal/task.gd")
const _Ticket := preload("internal/ticket.gd")

const _JOIN_OPTIONS := ["playerData"]
const _CREATE_OPTIONS := [
	"playerData", "options", "metadata", "private", "preferredServerId", "place", "roundTrips"
]
const _MATCH_OPTIONS := ["playerData", "skill", "region", "roundTrips", "attributes", "party"]

## One or more servers of a cluster, each as [code]host:port[/code] or as a URL. Write
## [code]wss://[/code] for TLS. A change applies from the next call on, also to the reconnects of
## open rooms: so use another client for another cluster.
@export var addresses := PackedStringArray(["127.0.0.1:3000"])
## How many seconds a call may take, including its retries. The wait for a match does not count.
@export_range(0.1, 60.0, 0.1, "or_greater", "suffix:s") var timeout := 10.0:
	set(value):
		timeout = value
		_context.timeout_ms = value * 1000.0

## The size limit of a message from the server: 32 MiB, or 4 MiB on the web. Each connection
## reserves twice as much memory, and on the web four times as much.
var download_bytes_max: int:
	get:
		return _context.download_bytes_max
	set(value):
		_context.download_bytes_max = value
## The player's login, or empty. Each new connection sends the current value, so replace it before
## it expires.
var login_token: String:
	get:
		return _context.login_token
	set(value):
		_context.login_token = value
## Which certificates to trust, as in [method TLSOptions.client]. By default, those of the system.
var tls_options: TLSOptions:
	get:
		return _context.tls_options
	set(value):
		_context.tls_options = value

var _context := _Context.new()
var _loop := _Loop.new(_context)


## Joins any open room of this type, or creates one. [param options] may have:[br]
## - [code]player_data[/code]: passed to the room;[br]
## - [code]options[/code]: passed to the room if this call creates it;[br]
## - [code]metadata[/code]: only rooms with these attributes match, and a new room gets them;[br]
## - [code]private[/code]: [code]true[/code] creates an unlisted room, which others join by its id.
func join_or_create(room_type: String, options := {}) -> RoomraftRoom:
	return await _join({"roomType": room_type}, options, _CREATE_OPTIONS)


## Creates a room of this type and joins it, even if others are open. It is listed unless it is
## private. [param options] are those of [method join_or_create].
func create(room_type: String, options := {}) -> RoomraftRoom:
	return await _join({"create": room_type}, options, _CREATE_OPTIONS)


## Joins the room with this id. [param options] may have [code]player_data[/code].
func join(room_id: String, options := {}) -> RoomraftRoom:
	return await _join({"roomId": room_id}, options)


## Joins the named room with this key, or creates it. [param options] may have
## [code]player_data[/code].
func join_named(room_type: String, key: String, options := {}) -> RoomraftRoom:
	return await _join({"roomType": room_type, "roomKey": key}, options)


## Watches a room without a seat, if the room allows spectators. [param options] may have
## [code]player_data[/code].
func spectate(room_id: String, options := {}) -> RoomraftRoom:
	return await _join({"roomId": room_id, "watch": true}, options)


## Takes the seat of a [member RoomraftRoom.token]: after a restart of the game, or one that a
## backend has reserved. If [member addresses] has only one server, also store
## [member RoomraftRoom.address] and add it there: that one server may have died.
func reconnect(token: String) -> RoomraftRoom:
	return await _resume(token)


## Ends each [method join_or_create], [method create], [method join], [method join_named],
## [method spectate] and [method reconnect] that has not returned. They fail with
## [code]CANCELLED[/code], and a seat that is on its way is given up. Call it when a scene that
## awaits a join leaves the tree: otherwise the join goes on without that scene.
func cancel_joins() -> void:
	for task: _Task in _loop.tasks():
		if task is _Seat and not task.is_settled:
			task.stop()


## The rooms that this client plays in, watches or is reconnecting to, also those that no script
## holds.
func joined_rooms() -> Array[RoomraftRoom]:
	var rooms: Array[RoomraftRoom] = []
	for holder: RefCounted in _loop.holders():
		var room := holder as RoomraftRoom
		if room and room.status != RoomraftRoom.Status.LEFT:
			rooms.append(room)
	return rooms


## Waits in a queue, and joins the match. [param options] may have [code]player_data[/code],
## [code]skill[/code], [code]region[/code], [code]round_trips[/code], [code]attributes[/code] and
## [code]party[/code].[br]
## A client is one player. A new search replaces one in the same queue, and a match ends the
## searches in other queues. Those calls fail with the reason [code]replaced[/code].
func find_match(queue: String, options := {}) -> RoomraftRoom:
	return await _queue_up(queue, options)


## Ends the search in this queue, or by default in all queues. Its [method find_match] fails with
## [code]CANCELLED[/code].
func cancel_match(queue := "") -> void:
	for ticket: _Ticket in _Ticket.running(_context):
		if queue in ["", ticket.queue]:
			ticket.stop()


## Lists rooms once. The result's value is an array like [member RoomraftRoomList.rooms].
## [param query] may have [code]room_type[/code], [code]metadata[/code], [code]has_space[/code],
## [code]not_locked[/code], [code]limit[/code] and [code]offset[/code].
func list_rooms(query := {}) -> RoomraftResult:
	return await _ask("ListRooms", _Fields.to_protocol(query))


## Describes one room like an item of [member RoomraftRoomList.rooms], with its
## [code]players[/code].
func room_info(room_id: String) -> RoomraftResult:
	return await _ask("GetRoomInfo", {"roomId": room_id})


## Keeps a list of rooms current, and returns once it has the first. [param query] is that of
## [method list_rooms], without [code]limit[/code] and [code]offset[/code]. The list keeps a
## connection until [method RoomraftRoomList.stop], also if the game has dropped it.
func watch_rooms(query := {}) -> RoomraftRoomList:
	return await _watch(query)


func _notification(what: int) -> void:
	if what == NOTIFICATION_PREDELETE:
		# A parent that is being freed has left the tree. Its coroutines must not resume any more.
		_loop.stop(is_inside_tree())
	elif what in [NOTIFICATION_APPLICATION_RESUMED, NOTIFICATION_APPLICATION_FOCUS_IN]:
		_context.woke.emit()


func _join(target: Dictionary, options: Dictionary, known := _JOIN_OPTIONS) -> Variant:
	var problem := _Fields.problem_of(options, known)
	if problem:
		return _refused(problem)
	var seat := _Seat.new(_context, "JoinRoom", target.merged(_Fields.to_protocol(options)))
	return _run(seat, _room_of)


func _resume(token: String) -> Variant:
	var seat := _Seat.new(_context, "ReconnectRoom", {"sessionToken": token})
	# It may be a match.
	seat.ended.connect(_context.past_matches.on_ended)
	return _run(seat, _room_of)


func _queue_up(queue: String, options: Dictionary) -> Variant:
	var problem := _Fields.problem_of(options, _MATCH_OPTIONS)
	if problem:
		return _refused(problem)
	var ticket := _Ticket.new(_context, queue, _Fields.to_protocol(options))
	ticket.updated.connect(queue_updated.emit)
	return _run(ticket, _match_of)


func _ask(call_name: String, input: Dictionary) -> Variant:
	return _run(_Query.new(_context, call_name, input), _result_of)


func _watch(query: Dictionary) -> Variant:
	return _run(_ListWatch.new(_context, _Fields.to_protocol(query)), _list_of)


# Returns what to await: the outcome, or a signal that brings it. A function that awaits must not
# hold the task, since Godot never frees its variables if the client is freed meanwhile.
func _run(task: _Task, outcome_of: Callable) -> Variant:
	var problem := _context.book.give(addresses)
	if problem:
		task.finish(RoomraftError.new("INVALID_REQUEST", problem))
		return outcome_of.call(task)
	if _context.left_tokens:
		# Ends their backoffs, since a join waits for them.
		_context.woke.emit()
	_loop.add(task)
	task.outcome_of = outcome_of
	return task.answered


func _refused(problem: String) -> RoomraftRoom:
	var seat := _Seat.new(_context)
	seat.finish(RoomraftError.new("INVALID_REQUEST", problem))
	return _room_of(seat)


func _room_of(task: _Task) -> RoomraftRoom:
	var seat := task as _Seat
	if task.error:
		# The task may go on, to free a seat that is on its way.
		seat = _Seat.new(_context)
		seat.finish(task.error)
	var room := RoomraftRoom.new(seat)
	_loop.add(seat, room)
	return room


func _match_of(ticket: _Ticket) -> RoomraftRoom:
	var room := _room_of(ticket) if ticket.error else _room_of(ticket.seat)
	room.team = ticket.team
	return room


func _result_of(query: _Query) -> RoomraftResult:
	return RoomraftResult.new(query.value, query.error)


func _list_of(watch: _ListWatch) -> RoomraftRoomList:
	var list := RoomraftRoomList.new(watch)
	_loop.add(watch, list)
	return list
