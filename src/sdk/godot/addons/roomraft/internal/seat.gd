extends "task.gd"
# A seat, kept across connections. It settles once it has the room's first state.
#
# Each signal may run the game's code, which may send, request or leave.

signal status_changed
signal uncertain(messages: Array[Dictionary])
signal unsent(messages: Array[Dictionary])
# When it begins to leave, and when it has left.
signal ended(room_id: String, error: RoomraftError)

const _Address := preload("address.gd")
const _Context := preload("context.gd")
const _Countdown := preload("countdown.gd")
const _Farewell := preload("farewell.gd")
const _Inbox := preload("inbox.gd")
const _Link := preload("link.gd")
const _Outbox := preload("outbox.gd")
const _Requests := preload("requests.gd")
const _Search := preload("search.gd")
const _SeenMessages := preload("seen_messages.gd")
const _ServerProbe := preload("server_probe.gd")
const _Task := preload("task.gd")
const _Timeline := preload("steps/timeline.gd")
const _Views := preload("views.gd")

const RECONNECT_TIMEOUT_MS := 60_000.0
const SHORT_LIVED_MS := 2_000.0
# What a queue says when it ends a match whose players have not come.
const UNFILLED := "the match has not filled"
const REASONS := {UNFILLED: "unfilled", "another connection has taken this seat": "replaced"}

var room_id := ""
var player_id := ""
var token := ""
# See `call_keys` of the context.
var call_key := ""
# The connection that has the seat.
var link: _Link
var views: _Views
var inbox: _Inbox
var timeline: _Timeline

var _context: _Context
var _outbox: _Outbox
var _requests: _Requests
var _seen := _SeenMessages.new()
# What a reconnect adds to its input. A crash may undo the join, which it then repeats.
var _remembered := {"remembers": true}
# Whether the connection only brings the last packets of a seat that has ended.
var _has_ended := false
# Runs while there is no connection.
var _search: _Search
var _probe: _ServerProbe
var _first_state: _Countdown
var _farewell: _Farewell
var _is_leaving := false
# Whether the leave takes back the call, since the game has not got the room yet.
var _cancels := false
var _is_polling := false
var _connected_at := 0.0
# How many connections in a row were short-lived.
var _short_lived_count := 0
# Grows after each heartbeat timeout: a line may be slower than the timeout assumes.
var _tolerance := 1
var _relayed_past := ""


func _init(context: _Context, call_name := "", input := {}) -> void:
	_context = context
	views = _Views.new(context)
	inbox = _Inbox.new(context)
	timeline = _Timeline.new(context.platform)
	views.rolled_back.connect(timeline.interrupt.bind(true))
	context.woke.connect(_on_woke)
	_outbox = _Outbox.new(inbox)
	_requests = _Requests.new(context)
	if input.get("playerData") != null:
		_remembered.playerData = input.playerData
	_search = _Search.new(
		context, call_name, input.merged(_Search.CAPABILITIES), context.timeout_ms
	)
	if "roomType" in input and "roomKey" not in input:
		call_key = str([input.roomType, input.get("private", false), input.get("metadata")])
		_search.call_key = call_key


func poll() -> void:
	# A signal's handler may poll, and its other listeners would then get messages out of order.
	if not _is_polling and not is_finished:
		_is_polling = true
		_poll()
		_is_polling = false


func _poll() -> void:
	if link:
		_poll_link(link)
	if _probe and _probe.poll():
		var cause := RoomraftError.new("UNAVAILABLE", "the server is cut off from its cluster")
		_reconnect(cause, _probe.link.url)
	if _search:
		_poll_search()
	if (
		not is_settled
		and _first_state
		and _first_state.has_expired(link and link.is_transferring())
	):
		finish(RoomraftError.new("TIMEOUT", "the room did not send its state"))
	_requests.poll(_link_to_room())
	views.poll()
	if is_settled:
		inbox.flush()
	if _is_leaving:
		_poll_leave()


func send(type: String, data: Variant) -> bool:
	return not is_finished and _outbox.send(_Link.message_packet(type, data), type, _link_to_room())


func send_step(data: Array) -> void:
	if _link_to_room():
		link.send_step(data)


func request(type: String, data: Variant, timeout_ms: float) -> _Task:
	if _is_leaving or is_finished:
		return _Requests.refused(type, "UNAVAILABLE", "the player has left the room")
	if token.is_empty():
		return _Requests.refused(type, "INVALID_REQUEST", "spectators cannot make requests")
	var limit_ms := timeout_ms if timeout_ms > 0 else _context.timeout_ms
	return _requests.add(type, data, limit_ms, _outbox.position(), _link_to_room())


func stop() -> void:
	if _is_leaving or is_finished:
		return
	_is_leaving = true
	_cancels = not is_settled
	if room_id:
		ended.emit(room_id, null)
	if not is_settled:
		error = RoomraftError.new("CANCELLED", "the join was cancelled")
		settle()
	_poll_leave()


func _release() -> void:
	if _search:
		_search.stop()
		_search = null
	_context.call_keys.erase(get_instance_id())
	var is_over := _has_ended or (error != null and not error.is_temporary())
	var is_heard := _farewell != null and _farewell.is_heard()
	if _is_leaving and token and not (_cancels or is_over or is_heard):
		_context.left_unheard.emit(token)
	var unconfirmed := _disconnect()
	unconfirmed.append_array(_outbox.give_up())
	if room_id:
		ended.emit(room_id, error)
	inbox.flush(true)
	_tell_status(unconfirmed)
	var queued := _Outbox.to_messages(_outbox.drain())
	if queued:
		unsent.emit(queued)
	_requests.give_up_all(error.message if error else "the player has left the room")


func _link_to_room() -> _Link:
	return null if _has_ended else link


func _acknowledge(acknowledgement: Dictionary) -> void:
	_tell_uncertain(_Outbox.to_messages(_outbox.acknowledge(acknowledgement, link)))


func _on_woke() -> void:
	if link:
		link.send_heartbeat()


func _poll_search() -> void:
	var search := _search
	search.poll()
	if search.error:
		finish(search.error)
	elif search.is_finished:
		_search = null
		_relayed_past = search.relayed_past
		_on_seated(search.link, search.value)
		if link:
			_poll_link(link)


func _on_seated(seated: _Link, response: Dictionary) -> void:
	link = seated
	link.heartbeat.tolerance = _tolerance
	error = null
	room_id = response.roomId
	player_id = response.playerId
	token = response.sessionToken
	_context.call_keys[get_instance_id()] = call_key
	_connected_at = _context.now_ms()
	_has_ended = response.get("ended", false)
	link.echoed.connect(_acknowledge)
	var repeat_requests := _requests.repeater(_link_to_room())
	var unconfirmed := _outbox.resume(response, _link_to_room(), repeat_requests)
	repeat_requests.call()
	_tell_status(unconfirmed)
	if not response.get("state") and not _has_ended:
		settle()
	elif _first_state == null:
		_first_state = _Countdown.new(_context, _context.timeout_ms)


func _poll_link(polled: _Link) -> void:
	polled.poll(_receive)
	if polled != link:
		return
	timeline.ping_ms = link.heartbeat.ping_ms
	timeline.clock_ping_ms = link.heartbeat.clock_ping_ms
	if link.final_error:
		finish(link.final_error)
	elif link.error:
		_reconnect(link.error)


func _receive(message_name: String, data: Variant) -> void:
	# The first heartbeat's reply follows the whole state.
	if not is_nan(link.heartbeat.ping_ms):
		_tolerance = 1
		link.heartbeat.tolerance = 1
	if views.receive(message_name, data):
		if views.is_broken and link:
			link.close("the room sent an unreadable state")
		elif views.has_state and not is_settled:
			settle()
			# Games wait for this signal in a relay room, whose states are JSON.
			if data is Dictionary and not is_finished:
				views.state_changed.emit(views.state)
		return
	match message_name:
		_Link.BINARY:
			_seen.add_binary()
			inbox.deliver([data])
		"RoomMessage":
			_receive_message(data)
		"$recent":
			_receive_recent(data)
		"$tick":
			timeline.on_tick(data)
		"$restored":
			_requests.repeater(_link_to_room()).call()
		"$cutOff":
			_stop_probe()
			_probe = _ServerProbe.new(_context, link.url)
		"$redirect":
			var moved := RoomraftError.new("UNAVAILABLE", "the room has moved to another server")
			_reconnect(moved, _Address.resolve_redirect(data.address, link.url))
		"$uncertain" when "handled" in data:
			_acknowledge(data)
		"$uncertain":
			_tell_uncertain(_Outbox.without_repeated(data.messages))


func _receive_recent(recent: Dictionary) -> void:
	if _seen.catch_up(recent, token.is_empty()):
		inbox.deliver([_Inbox.MISSED, {}])
	for message: Dictionary in recent.get("messages", []):
		# The game may have left.
		if link:
			_receive("RoomMessage", message.merged({"late": message.type != _Inbox.MISSED}))


func _receive_message(message: Dictionary) -> void:
	if not _seen.add(message):
		return
	match message.type:
		"$response":
			_requests.receive(message.data)
		"$error":
			var report: Dictionary = message.data
			inbox.report(report.get("message", ""), report.get("code", "INVALID_REQUEST"))
		"$left":
			var notice: Dictionary = message.data
			var reason: String = REASONS.get(notice.reason, "")
			if notice.get("canReconnect"):
				_reconnect(RoomraftError.new("REMOVED", notice.reason, reason))
			else:
				# The game gets the room even without a state, for its last messages.
				if _has_ended:
					settle()
				finish(RoomraftError.new("REMOVED", notice.reason, reason))
		_:
			inbox.deliver([message.type, message.get("data"), message.get("late", false)])


func _reconnect(cause: RoomraftError, target := "") -> void:
	if _is_leaving and _requests.is_idle():
		finish(null)
		return
	# Spectators have no seat, and so no token.
	var call_name := "ReconnectRoom" if token else "JoinRoom"
	var resuming := _remembered.merged({"sessionToken": token, "lastSend": _outbox.last_number()})
	var input := resuming if token else {"roomId": room_id, "watch": true}
	if "playerData" in _remembered:
		input["playerData"] = _remembered.playerData
	_search = _Search.new(
		_context, call_name, input.merged(_Search.CAPABILITIES), RECONNECT_TIMEOUT_MS
	)
	_search.failed_before = _relayed_past
	_search.urls = _urls_after_loss(target)
	if link.heartbeat.is_silent:
		_tolerance = mini(_tolerance * 2, 4)
		_search.silent_url = link.url
	var was_short_lived := not target and _context.now_ms() - _connected_at < SHORT_LIVED_MS
	_short_lived_count = _short_lived_count + 1 if was_short_lived else 0
	# Avoids a tight loop if something closes every connection.
	if _short_lived_count > 1:
		_search.delay_ms = _context.backoff_ms(_short_lived_count * 1_000.0)
	error = cause
	_tell_status(_disconnect())


# A server that has lost the connection may be dead. If it is not, the others redirect back to it.
func _urls_after_loss(target: String) -> Array[String]:
	if link.error:
		_context.book.on_failed(link.url)
	var urls: Array[String] = []
	for url: String in (
		[target, "" if link.error else link.url] + _context.book.ordered() + [link.url]
	):
		if url and url not in urls:
			urls.append(url)
	return urls


func _poll_leave() -> void:
	# A join that a server may be handling goes on, so that its seat can be freed.
	if is_finished or not _requests.is_idle() or (not room_id and _search.may_have_seat()):
		return
	if link and _farewell == null:
		_farewell = _Farewell.new(_context, link, _cancels)
	if link == null or _farewell.is_over():
		finish(null)


func _stop_probe() -> void:
	if _probe:
		_probe.link.close()
		_probe = null


# Returns the packets that are uncertain.
func _disconnect() -> Array[String]:
	_stop_probe()
	views.interrupt()
	if link == null:
		return []
	var unconfirmed := _outbox.on_closed(link)
	link.close()
	link = null
	return unconfirmed


func _tell_status(unconfirmed: Array[String]) -> void:
	timeline.interrupt(false)
	status_changed.emit()
	_tell_uncertain(_Outbox.to_messages(unconfirmed))


func _tell_uncertain(messages: Array[Dictionary]) -> void:
	if messages:
		uncertain.emit(messages)
