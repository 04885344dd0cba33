extends RefCounted
# Sends a room's messages, queues them while there is no connection, and repeats those that the room
# has not handled.

const _Inbox := preload("inbox.gd")
const _Json := preload("json.gd")
const _Link := preload("link.gd")
const _NumberedSends := preload("numbered_sends.gd")

# The queue is sent at once, so it must fit into a burst of the server's rate limit.
const QUEUED_MAX := 200
const QUEUED_KIB_MAX := 64
# Requests and steps are sent again by other means.
const REPEATED_TYPES := ["$request", "$step"]

var _inbox: _Inbox
var _queue: Array[String] = []
var _numbered := _NumberedSends.new()
# Whether the room counts the messages of the current connection.
var _is_counted := false
var _has_reported_overflow := false


func _init(inbox: _Inbox) -> void:
	_inbox = inbox


static func to_messages(packets: Array[String]) -> Array[Dictionary]:
	var messages := []
	for packet: String in packets:
		messages.append(_Json.parse(packet)[2])
	return without_repeated(messages)


static func without_repeated(messages: Array) -> Array[Dictionary]:
	var others: Array[Dictionary] = []
	for message: Dictionary in messages:
		if message.type not in REPEATED_TYPES:
			others.append({"type": message.type, "data": message.get("data")})
	return others


# Returns whether the message was accepted.
func send(packet: String, type: String, link: _Link) -> bool:
	if link == null:
		return _enqueue(packet)
	if not _is_counted or type in REPEATED_TYPES:
		return _transmit(packet, link)
	var numbered := _numbered.with_number(packet)
	var is_sent := _transmit(numbered, link)
	if is_sent:
		_numbered.keep(numbered)
	return is_sent


# Sends what the room lacks, unless the seat has ended and there is no link. First calls `before`
# with the number of each. Returns the packets that are uncertain.
func resume(response: Dictionary, link: _Link, before: Callable) -> Array[String]:
	var uncertain := _numbered.on_seated(response)
	if link:
		_is_counted = "handled" in response
		_numbered.repeat(before, _transmit.bind(link))
		var number := last_number()
		for packet: String in drain():
			number += 1
			before.call(number)
			send(packet, _Json.parse(packet)[2].type, link)
	return uncertain


# Returns the packets that are uncertain.
func acknowledge(acknowledgement: Dictionary, link: _Link) -> Array[String]:
	return _numbered.acknowledge(acknowledgement, link.unconfirmed.size())


# Returns the packets that are uncertain.
func on_closed(link: _Link) -> Array[String]:
	if not _is_counted:
		return link.unconfirmed
	_is_counted = false
	if link.has_left:
		_numbered.give_up()
		return link.unconfirmed
	# A rejected packet would end the next connection too.
	return _numbered.give_up(0 if link.has_rejected_packet else _NumberedSends.REPEATED_MAX)


# Returns the packets that were sent and not acknowledged.
func give_up() -> Array[String]:
	return _numbered.give_up()


func last_number() -> int:
	return _numbered.last_number


# The number that the latest message has, or will get.
func position() -> int:
	return last_number() + _queue.size()


func drain() -> Array[String]:
	var packets := _queue
	_queue = []
	_has_reported_overflow = false
	return packets


func _transmit(packet: String, link: _Link) -> bool:
	if link.fits(packet):
		link.send(packet)
		return true
	# The server would close the connection, and lose the following messages too.
	var text := '"%s" was not sent: it exceeds the server\'s message size limit of %d bytes'
	_inbox.report(text % [_Json.parse(packet)[2].type, link.upload_bytes_max])
	return false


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
