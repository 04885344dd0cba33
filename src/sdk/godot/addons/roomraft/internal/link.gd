extends RefCounted
# One WebSocket and its pending calls. It closes once, whatever the reason.

# With the number of the last handled send and the range of uncertain ones, if the echo has them.
signal echoed(acknowledgement: Dictionary)

const _Address := preload("address.gd")
const _Compact := preload("compact.gd")
const _Context := preload("context.gd")
const _Countdown := preload("countdown.gd")
const _Heartbeat := preload("heartbeat.gd")
const _Json := preload("json.gd")
const _Socket := preload("socket.gd")
const _Task := preload("task.gd")

const REQUEST := 0
const RESPONSE := 1
const FAILURE := 2
const MESSAGE := 3
const STEP := 8
const HEARTBEAT := 9
# The name under which binary messages are passed on.
const BINARY := ""
# Godot's code for a connection that broke.
const CLOSE_MISSING := -1
const CLOSE_TOO_LARGE := 1009
const CLOSE_BY_GODOT := "1009 Message too big"
# With the server's reason: a proxy sends the same code for other causes.
const CLOSE_TAKEN_OVER := "1000 closed"
const TICK_MS := 1_000.0
const DEFAULT_PACKET_RATE := 200

var url: String
var heartbeat := _Heartbeat.new()
var has_opened := false
# Why it closed.
var error: RoomraftError
# Set if another connection would end in the same way, or do harm.
var final_error: RoomraftError
# Whether it was closed because of a packet that it has sent.
var has_rejected_packet := false
# Whether `LeaveRoom` has succeeded.
var has_left := false
# Messages that the server may not have read yet.
var unconfirmed: Array[String] = []
var upload_bytes_max := 1 << 62
var packet_rate := DEFAULT_PACKET_RATE

var _context: _Context
var _socket: _Socket
var _label: String
var _download_bytes_max: int
var _handshake: _Countdown
var _started_at: float
var _ticked_at: float
# Read from the socket but not handled yet, newest first.
var _packets := []
# By id: the task, its countdown, its name, and how many messages were sent before it.
var _calls := {}
var _last_id := 0
var _sent_count := 0


func _init(context: _Context, target: String) -> void:
	url = target
	_context = context
	_label = _Address.without_query(url)
	_download_bytes_max = context.download_bytes_max
	_handshake = _Countdown.new(context, context.attempt_ms())
	_started_at = context.awake_ms()
	_socket = context.platform.new_socket()
	if _socket.open(url, _download_bytes_max, context.tls_options) != OK:
		close("the connection to %s failed" % _label)


static func message_packet(type: String, data: Variant) -> String:
	var message := {"type": type} if data == null else {"type": type, "data": data}
	return _Json.stringify([MESSAGE, "RoomMessage", message])


static func total_length(packets: Array[String]) -> int:
	var length := 0
	for packet: String in packets:
		length += packet.length()
	return length


# Passes each message to `on_message`, or drops it. What follows the response to `until` is left for
# the next call, which may have another reader.
func poll(on_message := Callable(), until: _Task = null) -> void:
	if error:
		return
	_fetch()
	while not _packets.is_empty() and not error:
		_handle(_packets.pop_back(), on_message)
		if until and until.is_finished:
			return
	if not error:
		_check_socket()
	if has_opened and not error:
		_check_times()


func request(call_name: String, input: Dictionary, timeout_ms := 0.0) -> _Task:
	var task := _Task.new()
	if error:
		task.finish(error)
		return task
	_last_id += 1
	var countdown := _Countdown.new(_context, timeout_ms if timeout_ms else _context.attempt_ms())
	_calls[_last_id] = {
		"task": task, "countdown": countdown, "name": call_name, "sent": _sent_count
	}
	_write(_Json.stringify([REQUEST, _last_id, call_name, input]))
	return task


func fits(packet: String) -> bool:
	return (
		packet.length() * 4 <= upload_bytes_max
		or packet.to_utf8_buffer().size() <= upload_bytes_max
	)


func send(packet: String) -> void:
	_sent_count += 1
	unconfirmed.append(packet)
	_write(packet)


# A prediction sends it again if it has to, so it is never unconfirmed.
func send_step(data: Array) -> void:
	_write(_Json.stringify([STEP] + data))


func send_heartbeat(is_check := true) -> void:
	_ticked_at = _context.awake_ms()
	var unconfirmed_bytes := total_length(unconfirmed)
	var number := heartbeat.on_sent(_context.now_ms(), _sent_count, unconfirmed_bytes, is_check)
	_write("[%d,%d]" % [HEARTBEAT, number])


func is_transferring() -> bool:
	return error == null and heartbeat.is_transferring()


func close(message := "the client closed the connection", code := "CONNECTION_CLOSED") -> void:
	if error:
		return
	error = RoomraftError.new(code, message)
	_context.close(_socket)
	_fail_calls(error)


func _write(packet: String) -> void:
	if error or _socket.state() != WebSocketPeer.STATE_OPEN:
		return
	if _socket.send(packet) != OK:
		close("the connection to %s takes no more packets" % _label)


func _fetch() -> void:
	var packets := _socket.poll()
	if _socket.drops_when_full and _may_have_gaps(packets):
		close("messages from %s may have been dropped while the game drew no frames" % _label)
	packets.reverse()
	_packets = packets + _packets


# A hidden tab draws no frames, and a patch that follows a dropped one would corrupt the state.
func _may_have_gaps(packets: Array) -> bool:
	var bytes := 0
	for packet: Variant in packets:
		bytes += str(packet).to_utf8_buffer().size() if packet is String else len(packet)
	return packets.size() >= _Socket.PACKETS_MAX - 1 or bytes >= _download_bytes_max


func _handle(packet: Variant, on_message: Callable) -> void:
	match _Json.parse(packet) if packet is String else _as_packet(packet):
		[HEARTBEAT, var number]:
			_on_echo(number, {})
		[HEARTBEAT, var number, var handled]:
			_on_echo(number, {"handled": handled})
		[HEARTBEAT, var number, var handled, var uncertain, ..]:
			_on_echo(number, {"handled": handled, "uncertain": uncertain})
		var parsed:
			heartbeat.on_packet()
			_dispatch(parsed, on_message)


func _as_packet(bytes: PackedByteArray) -> Array:
	if _Compact.is_tick(bytes):
		return [MESSAGE, "$tick", _Compact.new(bytes).read_tick()]
	return [MESSAGE, BINARY, bytes]


func _on_echo(number: Variant, acknowledgement: Dictionary) -> void:
	_confirm(heartbeat.on_reply(_context.now_ms(), number))
	echoed.emit(acknowledgement)


func _dispatch(packet: Variant, on_message: Callable) -> void:
	match packet:
		null:
			close("%s sent an unreadable packet" % _label)
		[MESSAGE, var message_name, var data, ..]:
			if not _handle_notice(message_name, data) and on_message.is_valid():
				on_message.call(message_name, data)
		[RESPONSE, var id, var output, ..]:
			_answer(id, output, null)
		[FAILURE, var id, var code, var message, {"reason": var reason, ..}, ..]:
			_answer(id, null, RoomraftError.new(code, str(message), reason))
		[FAILURE, var id, var code, var message, ..]:
			_answer(id, null, RoomraftError.new(code, str(message)))


# Returns whether the message is about the connection itself.
func _handle_notice(message_name: String, data: Variant) -> bool:
	if message_name not in ["$busy", "$limits", "$addresses"]:
		return false
	var notice: Dictionary = data
	if message_name == "$addresses":
		_context.book.learn(notice.addresses, url)
	elif message_name == "$limits":
		upload_bytes_max = notice.messageBytes
		packet_rate = notice.get("packetsPerSecond", DEFAULT_PACKET_RATE)
	elif notice.get("bytes", 0) >= _download_bytes_max:
		# In a browser, Godot would drop it without closing.
		_refuse_download()
	else:
		_ticked_at = _context.awake_ms()
		heartbeat.on_busy(notice.get("bytes", 0), notice.get("receiving", false))
	return true


func _answer(id: Variant, output: Variant, refusal: RoomraftError) -> void:
	if id not in _calls:
		return
	var task: _Task = _calls[id].task
	_confirm(_calls[id].sent)
	has_left = has_left or (_calls[id].name == "LeaveRoom" and refusal == null)
	_calls.erase(id)
	task.value = output
	task.finish(refusal)


# The server reads in order, so a reply confirms every message sent before its request.
func _confirm(count: int) -> void:
	unconfirmed = unconfirmed.slice(maxi(unconfirmed.size() - (_sent_count - count), 0))


func _fail_calls(cause: RoomraftError) -> void:
	for id: int in _calls.keys():
		var task: _Task = _calls[id].task
		_calls.erase(id)
		task.finish(cause)


func _check_socket() -> void:
	var state := _socket.state()
	if state == WebSocketPeer.STATE_CLOSED:
		_on_closed(_socket.close_code())
	elif state == WebSocketPeer.STATE_CONNECTING:
		if _handshake.has_expired():
			close("%s did not accept the connection within %s" % [_label, _handshake], "TIMEOUT")
	elif not has_opened:
		has_opened = true
		_ticked_at = _context.awake_ms()
		_context.handshake_ms = _ticked_at - _started_at


func _on_closed(code: int) -> void:
	if not has_opened:
		var hint := " and its certificate" if url.begins_with("wss:") else ""
		close("the connection to %s failed: check the address%s" % [_label, hint])
		return
	var detail := ("%d %s" % [code, _socket.close_reason()]).strip_edges()
	var message := "%s closed the connection (%s)" % [_label, detail]
	has_rejected_packet = code == CLOSE_TOO_LARGE or _socket.close_reason() == "malformed"
	if code == CLOSE_MISSING:
		message = "the connection to %s was lost" % _label
	elif detail == CLOSE_BY_GODOT:
		_refuse_download()
	elif detail == CLOSE_TAKEN_OVER:
		# Godot drops the messages that it reads together with a close, so `$left` may be lost. A
		# reconnect would take the seat back.
		final_error = RoomraftError.new("REMOVED", "another connection has taken this seat")
	elif code == CLOSE_TOO_LARGE:
		message += ": a packet exceeds its message size limit"
		# A retry would be just as large.
		_fail_calls(RoomraftError.new("INVALID_REQUEST", message))
	close(message)


func _refuse_download() -> void:
	var text := "a message from %s exceeds the client's download_bytes_max of %d"
	final_error = RoomraftError.new("INVALID_REQUEST", text % [_label, _download_bytes_max])
	close(final_error.message, final_error.code)


func _check_times() -> void:
	for id: int in _calls.keys():
		var pending: Dictionary = _calls[id]
		var countdown: _Countdown = pending.countdown
		var task: _Task = pending.task
		if countdown.has_expired(is_transferring()):
			_calls.erase(id)
			var message := "%s did not answer %s within %s" % [_label, pending.name, countdown]
			task.finish(RoomraftError.new("TIMEOUT", message))
	if _context.awake_ms() - _ticked_at < TICK_MS:
		return
	_ticked_at = _context.awake_ms()
	if heartbeat.tick(0 if unconfirmed.is_empty() else _sent_count):
		send_heartbeat()
	elif heartbeat.is_silent:
		close("%s has been silent for %d s" % [_label, heartbeat.age])
	elif heartbeat.is_periodic_due():
		send_heartbeat(false)
