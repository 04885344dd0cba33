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

## One or more servers of a cluster, each as [code]host:port[/code] or as a URL. Write
## [code]wss://[/code] for TLS. A change applies to later calls.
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
	return await _join({"roomType": room_type}, options)


## Joins the room with this id. [param options] may have [code]player_data[/code].
func join(room_id: String, options := {}) -> RoomraftRoom:
	return await _join({"roomId": room_id}, options)


## Joins the named room with this key, or creates it. [param options] may have
## [code]player_data[/code].
func join_named(room_type: String, key: String, options := {}) -> RoomraftRoom:
	return await _join({"roomType": room_type, "roomKey": key}, options)


## Watches a room without a seat, if the room allows spectators.
func spectate(room_id: String) -> RoomraftRoom:
	return await _join({"roomId": room_id, "watch": true}, {})


## Takes the seat of a [member RoomraftRoom.token]: after a restart of the game, or one that a
## backend has reserved. If [member addresses] has only one server, also store
## [member RoomraftRoom.address] and add it there: that one server may have died.
func reconnect(token: String) -> RoomraftRoom:
	var seat := _Seat.new(_context, "ReconnectRoom", {"sessionToken": token})
	# It may be a match.
	seat.ended.connect(_context.past_matches.on_ended)
	await _run(seat)
	return _room_of(seat, seat.error)


## Waits in a queue, and joins the match. [param options] may have [code]player_data[/code],
## [code]skill[/code], [code]region[/code], [code]round_trips[/code], [code]attributes[/code] and
## [code]party[/code].[br]
## A client is one player. A new search replaces one in the same queue, and a match ends the
## searches in other queues. Those calls fail with the reason [code]replaced[/code].
func find_match(queue: String, options := {}) -> RoomraftRoom:
	var ticket := _Ticket.new(_context, queue, _Fields.to_protocol(options))
	ticket.updated.connect(queue_updated.emit)
	await _run(ticket)
	var room := _room_of(ticket.seat, ticket.error)
	room.team = ticket.team
	return room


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
## [method list_rooms], without [code]limit[/code] and [code]offset[/code].
func watch_rooms(query := {}) -> RoomraftRoomList:
	var watch := _ListWatch.new(_context, _Fields.to_protocol(query))
	var list := RoomraftRoomList.new(watch)
	await _run(watch, list)
	list.error = watch.error
	return list


func _notification(what: int) -> void:
	if what == NOTIFICATION_PREDELETE:
		# A parent that is being freed has left the tree. Its coroutines must not resume any more.
		_loop.stop(is_inside_tree())
	elif what in [NOTIFICATION_APPLICATION_RESUMED, NOTIFICATION_APPLICATION_FOCUS_IN]:
		_context.woke.emit()


func _join(target: Dictionary, options: Dictionary) -> RoomraftRoom:
	target.merge(_Fields.to_protocol(options))
	var seat := _Seat.new(_context, "JoinRoom", target)
	await _run(seat)
	return _room_of(seat, seat.error)


func _ask(call_name: String, input: Dictionary) -> RoomraftResult:
	var query := _Query.new(_context, call_name, input)
	await _run(query)
	return RoomraftResult.new(query.value, query.error)


func _run(task: _Task, holder: RefCounted = null) -> void:
	var problem := _context.book.give(addresses)
	if problem:
		task.finish(RoomraftError.new("INVALID_REQUEST", problem))
		return
	_loop.add(task, holder)
	await task.settled


func _room_of(seat: _Seat, error: RoomraftError) -> RoomraftRoom:
	if error:
		seat = _Seat.new(_context)
		seat.finish(error)
	var room := RoomraftRoom.new(seat)
	_loop.add(seat, room)
	return room
