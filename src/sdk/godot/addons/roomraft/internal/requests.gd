extends RefCounted
# Sends a room's requests until they are answered. The room recognises a repetition by its id.

const _Context := preload("context.gd")
const _Countdown := preload("countdown.gd")
const _Json := preload("json.gd")
const _Link := preload("link.gd")
const _Task := preload("task.gd")

# All are sent at once after a reconnect, so they must fit into a burst of the server's rate limit.
const PENDING_MAX := 100
# After this time without an answer a request is sent again: a relay may have lost either.
const REPEAT_MS := 2_000.0

var _context: _Context
# Tells these ids from those that the seat has used before a restart of the game.
var _client := Crypto.new().generate_random_bytes(8).hex_encode()
var _last_id := 0
var _pending := {}


func _init(context: _Context) -> void:
	_context = context


static func refused(type: String, code: String, cause: String) -> _Task:
	var task := _Task.new()
	task.finish(RoomraftError.new(code, '"%s" was not sent: %s' % [type, cause]))
	return task


func is_idle() -> bool:
	return _pending.is_empty()


func add(type: String, data: Variant, timeout_ms: float, after: int, link: _Link) -> _Task:
	if _pending.size() >= PENDING_MAX:
		return refused(type, "RATE_LIMITED", "%d requests are unanswered already" % PENDING_MAX)
	var request := _Request.new()
	request.type = type
	request.after = after
	request.data = _Json.plain(data)
	request.countdown = _Countdown.new(_context, timeout_ms)
	_last_id += 1
	_pending[_last_id] = request
	_send(_last_id, link)
	return request


func poll(link: _Link) -> void:
	var is_transferring := link and link.is_transferring()
	for id: int in _pending.keys():
		var request: _Request = _pending.get(id)
		if request == null:
			continue
		if request.countdown.has_expired(is_transferring):
			_give_up(id, "no answer within %s" % request.countdown)
		elif request.was_sent and request.repetition.has_expired(is_transferring):
			_send(id, link)


func receive(response: Dictionary) -> void:
	var request: _Request = _pending.get(response.id) if response.client == _client else null
	if request == null:
		return
	_pending.erase(response.id)
	request.value = response.get("data")
	var error: Variant = response.get("error")
	request.finish(RoomraftError.new(error.code, error.message) if error else null)


# Returns what repeats, once each, those that the game has made before the send with a number.
func repeater(link: _Link) -> Callable:
	var due := _pending.duplicate()
	return func(number := 1 << 62) -> void:
		for id: int in due.keys():
			if due[id].after >= number:
				break
			due.erase(id)
			_send(id, link)


func give_up_all(cause: String) -> void:
	for id: int in _pending.keys():
		_give_up(id, cause)


func _send(id: int, link: _Link) -> void:
	var request: _Request = _pending.get(id)
	if request == null or link == null or link.error:
		return
	var content := {"client": _client, "id": id, "oldest": _pending.keys()[0], "type": request.type}
	if request.data != null:
		content["data"] = request.data
	var packet := _Link.message_packet("$request", content)
	if not link.fits(packet):
		var cause := (
			"it exceeds the server's message size limit of %d bytes" % link.upload_bytes_max
		)
		_give_up(id, cause, "INVALID_REQUEST")
		return
	request.was_sent = true
	request.repetition = _Countdown.new(_context, REPEAT_MS)
	link.send(packet)


func _give_up(id: int, cause: String, code_if_unsent := "UNAVAILABLE") -> void:
	var request: _Request = _pending.get(id)
	if request == null:
		return
	_pending.erase(id)
	var outcome := "may or may not have been handled" if request.was_sent else "was not sent"
	var code := "TIMEOUT" if request.was_sent else code_if_unsent
	request.finish(RoomraftError.new(code, '"%s" %s: %s' % [request.type, outcome, cause]))


class _Request:
	extends "task.gd"

	var type: String
	var data: Variant
	# The number of the send that the game has made before it.
	var after: int
	var was_sent := false
	var countdown: _Countdown
	var repetition: _Countdown
