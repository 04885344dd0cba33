class_name RoomraftRoom
extends RefCounted
## A seat in a room, kept across lost connections and servers. [RoomraftClient] makes and owns it.
##
## The room's integers below 2^52 arrive as [int], and its whole floats may too. Keys are always
## strings. In what the game sends, vectors and quaternions become objects with [code]x[/code],
## [code]y[/code], [code]z[/code] and [code]w[/code], colors objects with [code]r[/code],
## [code]g[/code], [code]b[/code] and [code]a[/code], packed arrays lists, and [code]INF[/code] and
## [code]NAN[/code] null. Other engine types, such as [Rect2], print an error and become null.

## [member state] has changed. The first state is there when the join returns.
signal state_changed(state: Variant)
## [member own] has changed. If both change at one moment, both are new at either signal.
signal own_changed(own: Variant)
## The room has sent a message. Up to 1,000 wait while neither this nor [signal binary_received] is
## connected, as between two scenes. They also wait while all listeners are in a scene that
## [method SceneTree.change_scene_to_file] has removed, or are queued for deletion. The wait ends
## with the seat.[br]
## Each message arrives once and in order, also across reconnects, or else the type
## [code]$missed[/code] comes first.
signal message_received(type: String, data: Variant)
## The room has sent a binary message.
signal binary_received(bytes: PackedByteArray)
## The room has rejected a message, or a limit was exceeded. Unless this is connected, a warning is
## printed.
signal error_received(error: RoomraftError)
## [member status] has changed. [member error] says why.
signal status_changed(status: RoomraftRoom.Status)
## The room may or may not have handled these messages, each with [code]type[/code] and
## [code]data[/code]: its server has crashed, more than 600 were unacknowledged when the connection
## was lost, or the seat has ended. They are not sent again.
signal messages_uncertain(messages: Array[Dictionary])
## The seat has ended, and these messages were still waiting for a connection.
signal messages_unsent(messages: Array[Dictionary])
## The room has lost its server and continues from a copy. Its next state may be older than the
## last.
signal rolled_back

enum Status {
	PLAYING,  ## The seat has a connection.
	RECONNECTING,  ## The client tries all addresses, for up to a minute.
	LEFT,  ## The join has failed, or the seat has ended. This is final.
}

const _Link := preload("internal/link.gd")
const _Seat := preload("internal/seat.gd")

## Why the join has failed, or why the status is no longer [constant PLAYING]. It is
## [code]null[/code] while playing, and after [method leave].
var error: RoomraftError
## The state of the connection.
var status := Status.LEFT
## The room's id.
var id: String:
	get:
		return _seat.room_id
## This player's id in the room.
var player_id: String:
	get:
		return _seat.player_id
## The secret for [method RoomraftClient.reconnect]. Spectators have none.
var token: String:
	get:
		return _seat.token
## The player's team, if the room came from [method RoomraftClient.find_match].
var team := 0
## The state that all players see, or [code]null[/code]. It is read-only: a change replaces it, and
## shares the unchanged parts with the state before.
var state: Variant:
	get:
		return _seat.views.state
## The state that only this player sees, or [code]null[/code]. It is read-only too.
var own: Variant:
	get:
		return _seat.views.own
## The URL of the current connection, or empty.
var address: String:
	get:
		return _seat.link.url if _seat.link else ""

var _seat: _Seat


func _init(seat: _Seat) -> void:
	_seat = seat
	_take_status()
	_seat.status_changed.connect(_on_status_changed)
	_seat.uncertain.connect(messages_uncertain.emit)
	_seat.unsent.connect(messages_unsent.emit)
	_seat.views.state_changed.connect(state_changed.emit)
	_seat.views.own_changed.connect(own_changed.emit)
	_seat.views.rolled_back.connect(rolled_back.emit)
	_seat.inbox.listen(message_received, binary_received, error_received)


## In a handler of [signal message_received]: whether the room has sent the message while the player
## was away. A game can skip such effects as shots.
func is_message_late() -> bool:
	return _seat.inbox.is_late


## Sends a message. The room handles it once and in order, also across reconnects, unless
## [signal messages_uncertain] or [signal messages_unsent] gives it back. While reconnecting, up to
## 200 messages and 64 KiB wait for the next connection. Returns [code]false[/code] if the message
## is too large, that queue is full, or the seat has ended.
func send(type: String, data: Variant = null) -> bool:
	return _seat.send(type, data)


## Sends a request, and returns the room's answer. The room handles it once, also if the connection
## or the server is lost. [param timeout] is in seconds, by default
## [member RoomraftClient.timeout].[br]
## After the error [code]TIMEOUT[/code], the room may or may not have handled the request. After
## [code]REFUSED[/code], the message is the room's text. After any other error, it was not handled.
func request(type: String, data: Variant = null, timeout := 0.0) -> RoomraftResult:
	var pending := _seat.request(type, data, timeout * 1000.0)
	if not pending.is_settled:
		await pending.settled
	return RoomraftResult.new(pending.value, pending.error)


## Gives up the seat, once each open request is answered or has timed out. It need not be awaited.
func leave() -> void:
	_seat.stop()
	if not _seat.is_finished:
		await _seat.finished


## The seconds until a timer that the room shows fires, or -1 if it is not set.
func time_left(timer: String) -> float:
	return _seat.views.time_left(timer)


## The round trip in seconds, or -1 until it is measured. With a [RoomraftPrediction] it is that to
## the room, and otherwise that to the server of the connection.
func round_trip() -> float:
	var ms := _seat.timeline.round_trip_ms()
	return -1.0 if is_nan(ms) else ms / 1000.0


## The tick, with a fraction, at which a room with steps is now, or -1 if that is unknown.
func server_tick() -> float:
	var tick := _seat.timeline.server_tick()
	return -1.0 if is_nan(tick) else tick


## How many packets a second the server accepts from this player. Each message, request and
## heartbeat is one. While reconnecting, and on a server that does not say, it is the default, 200.
func packet_rate_max() -> int:
	return _seat.link.packet_rate if _seat.link else _Link.DEFAULT_PACKET_RATE


## Reads from the network now, and emits the signals for what has arrived. The client does this at
## each [signal SceneTree.process_frame], so only code that runs before that gains from it. It does
## nothing while the room is already reading.
func poll() -> void:
	_seat.poll()


func _take_status() -> void:
	error = _seat.error
	if _seat.is_finished:
		status = Status.LEFT
	else:
		status = Status.PLAYING if _seat.link else Status.RECONNECTING


func _on_status_changed() -> void:
	_take_status()
	status_changed.emit(status)
