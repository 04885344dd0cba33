extends RefCounted
# A packet of the engine, or a piece of a reliable one.

const RELIABLE := MultiplayerPeer.TRANSFER_MODE_RELIABLE
# The mode of a reliable piece that is not the last of its packet.
const PARTIAL := 3

var bytes: PackedByteArray
var mode: int
var transfer_channel: int
# The peer that it came from.
var sender := 0
# When it was queued, and then the clock of the frame that has carried it.
var at_ms := 0


func _init(content: PackedByteArray, its_mode: int, its_channel: int, now_ms := 0) -> void:
	bytes = content
	mode = its_mode
	transfer_channel = its_channel
	at_ms = now_ms


func is_reliable() -> bool:
	return mode >= RELIABLE
