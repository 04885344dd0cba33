extends RefCounted
# Sends a room's messages, and queues them while there is no connection.

const _Inbox := preload("inbox.gd")
const _Json := preload("json.gd")
const _Link := preload("link.gd")

# The queue is sent at once, so it must fit into a burst of the server's rate limit.
const QUEUED_MAX := 200
const QUEUED_KIB_MAX := 64

var _inbox: _Inbox
var _queue: Array[String] = []
var _has_reported_overflow := false


func _init(inbox: _Inbox) -> void:
	_inbox = inbox


static func to_messages(packets: Array[String]) -> Array[Dictionary]:
	var messages := []
	for packet: String in packets:
		messages.append(_Json.parse(packet)[2])
	return without_repeated(messages)


# Requests and steps are sent again, so they are never uncertain.
static func without_repeated(messages: Array) -> Array[Dictionary]:
	var others: Array[Dictionary] = []
	for message: Dictionary in messages:
		if message.type not in ["$request", "$step"]:
			others.append({"type": message.type, "data": message.get("data")})
	return others


# Returns whether the message was accepted.
func send(packet: String, link: _Link) -> bool:
	if link == null:
		return _enqueue(packet)
	if link.fits(packet):
		link.send(packet)
		return true
	# The server would close the connection, and lose the following messages too.
	var text := '"%s" was not sent: it exceeds the server\'s message size limit of %d bytes'
	_inbox.report(text % [_Json.parse(packet)[2].type, link.upload_bytes_max])
	return false


func flush(link: _Link) -> void:
	for packet: String in drain():
		send(packet, link)


func drain() -> Array[String]:
	var packets := _queue
	_queue = []
	_has_reported_overflow = false
	return packets


func _enqueue(packet: String) -> bool:
	var length := _Link.total_length(_queue) + packet.length()
	if _queue.size() < QUEUED_MAX and length <= QUEUED_KIB_MAX * 1024:
		_queue.append(packet)
		return true
	if not _has_reported_overflow:
		var text := "a message was not sent: the reconnect queue holds %d messages and %d KiB"
		_inbox.report(text % [QUEUED_MAX, QUEUED_KIB_MAX], "RATE_LIMITED")
	_has_reported_overflow = true
	return false
