extends RefCounted
# What one peer sends another in one event: `[version, guest, session, clock, echo, count, first,
# body]`. The body is deflated and in base64. It has each piece's mode and channel in a byte each,
# its size in two, and its bytes.
#
# Every version must begin with its number, so that peers of two builds can name the difference.

const _Frame := preload("peer_frame.gd")
const _Packet := preload("peer_packet.gd")

const VERSION := 1
const FIELD_COUNT := 8
# Before deflating. In base64, a frame must fit into the 16 KiB of an event.
const BODY_BYTES_MAX := 12_000
const HEADER_BYTES := 4
const PIECE_BYTES_MAX := BODY_BYTES_MAX - HEADER_BYTES

# The guest's peer id.
var guest := 0
# A random number of the host's peer, or 0 from a guest that has not heard it yet.
var session := 0
var clock := 0
# The newest clock that the sender has read.
var echo := 0
# How many reliable pieces the sender has read.
var count := 0
# How many reliable pieces precede those of this frame.
var first := 0
var pieces: Array[_Packet] = []
# Why the frame cannot be read, or empty.
var problem := ""


static func decode(data: Variant) -> _Frame:
	var frame := _Frame.new()
	if data is Array and data and data[0] is int and data[0] != VERSION:
		frame.problem = "a frame of the addon has version %d instead of %d" % [data[0], VERSION]
	elif not (data is Array and frame._read_fields(data) and frame._read_body(data[-1])):
		frame.problem = "a frame cannot be read"
	return frame


func encode() -> Array:
	var body := StreamPeerBuffer.new()
	for piece: _Packet in pieces:
		body.put_u8(piece.mode)
		body.put_u8(piece.transfer_channel)
		body.put_u16(piece.bytes.size())
		body.put_data(piece.bytes)
	var text := ""
	if pieces:
		text = Marshalls.raw_to_base64(body.data_array.compress(FileAccess.COMPRESSION_DEFLATE))
	return [VERSION, guest, session, clock, echo, count, first, text]


func _read_fields(fields: Array) -> bool:
	if fields.size() != FIELD_COUNT or fields[-1] is not String:
		return false
	for field: Variant in fields.slice(0, -1):
		if field is not int or field < 0:
			return false
	guest = fields[1]
	session = fields[2]
	clock = fields[3]
	echo = fields[4]
	count = fields[5]
	first = fields[6]
	return guest > 1 and guest < 1 << 31


func _read_body(text: String) -> bool:
	if text.is_empty():
		return true
	# Each of these gives nothing if it fails, the second also for a larger body.
	var deflated := Marshalls.base64_to_raw(text)
	var body := deflated.decompress(BODY_BYTES_MAX, FileAccess.COMPRESSION_DEFLATE)
	var end := 0
	while end + HEADER_BYTES <= body.size():
		var start := end
		end += HEADER_BYTES + body.decode_u16(start + 2)
		var piece := _Packet.new(
			body.slice(start + HEADER_BYTES, end), body[start], body[start + 1]
		)
		if piece.bytes.is_empty() or piece.mode > _Packet.PARTIAL:
			return false
		pieces.append(piece)
	return end > 0 and end == body.size()
