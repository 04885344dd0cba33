extends RefCounted
# Numbers a seat's messages, and keeps each until the room has handled it.

# How many are repeated after a lost connection. With the queue, they must fit into a burst of the
# server's rate limit.
const REPEATED_MAX := 600
# Limits what is kept for a server that reads messages and does not acknowledge them.
const KEPT_MAX := 4_000
const KEPT_LENGTH_MAX := 8 << 20

var last_number := 0
# The packets by their numbers, oldest first.
var _kept: Dictionary[int, String] = {}


# Returns the packet with the next number, which `keep` uses up.
func with_number(packet: String) -> String:
	return "%s,%d]" % [packet.left(-1), last_number + 1]


func keep(packet: String) -> void:
	last_number += 1
	_kept[last_number] = packet


# Returns the packets that are uncertain. The connection holds `unread_count` anyway.
func acknowledge(acknowledgement: Dictionary, unread_count: int) -> Array[String]:
	var uncertain := _forget(acknowledgement)
	var packets := _kept.values()
	var count := 0
	var length := 0
	while count < mini(packets.size(), KEPT_MAX):
		length += len(packets[-1 - count])
		if length > KEPT_LENGTH_MAX:
			break
		count += 1
	uncertain.append_array(give_up(maxi(count, unread_count)))
	return uncertain


# Returns the packets that are uncertain.
func on_seated(response: Dictionary) -> Array[String]:
	var handled: Variant = response.get("handled")
	if handled is not int:
		return give_up()
	if handled > last_number:
		# Another client has used the seat, and perhaps the same numbers.
		last_number = handled
		return give_up()
	return _forget(response)


# `before` gets each number. `transmit` returns whether it has sent the packet.
func repeat(before: Callable, transmit: Callable) -> void:
	for number: int in _kept.keys():
		before.call(number)
		if number in _kept and not transmit.call(_kept[number]):
			_kept.erase(number)


# Forgets all but the newest `kept_count` packets, and returns them.
func give_up(kept_count := 0) -> Array[String]:
	var packets: Array[String] = []
	for number: int in _kept.keys():
		if _kept.size() > kept_count:
			packets.append(_kept[number])
			_kept.erase(number)
	return packets


func _forget(acknowledgement: Dictionary) -> Array[String]:
	var handled: Variant = acknowledgement.get("handled")
	var span: Variant = acknowledgement.get("uncertain")
	var uncertain: Array[String] = []
	for number: int in _kept.keys():
		if span is Array and number >= span[0] and number <= span[1]:
			uncertain.append(_kept[number])
			_kept.erase(number)
		elif handled is int and number <= handled:
			_kept.erase(number)
	return uncertain
