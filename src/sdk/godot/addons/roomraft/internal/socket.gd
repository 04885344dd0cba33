extends RefCounted
# A WebSocketPeer with buffers that fit a room's messages.

const PACKETS_MAX := 4096

# Natively a full buffer stops the reading. In a browser it drops messages.
var drops_when_full := OS.has_feature("web")

var _peer := WebSocketPeer.new()


func open(url: String, download_bytes_max: int, tls_options: TLSOptions) -> Error:
	# With twice the limit, nothing is dropped before a whole limit has arrived in one frame.
	var size := download_bytes_max * (2 if drops_when_full else 1)
	# Godot rounds up to the next power of two, also from a power of two.
	_peer.inbound_buffer_size = size - 1
	# No limit: the server's is checked before sending.
	_peer.outbound_buffer_size = 0
	_peer.max_queued_packets = PACKETS_MAX
	return _peer.connect_to_url(url, tls_options)


# Returns what has arrived: a String or a PackedByteArray for each message.
func poll() -> Array:
	_peer.poll()
	var packets := []
	while _peer.get_available_packet_count() > 0:
		var bytes := _peer.get_packet()
		if _peer.was_string_packet():
			packets.append(bytes.get_string_from_utf8())
		else:
			packets.append(bytes)
	return packets


func state() -> WebSocketPeer.State:
	return _peer.get_ready_state()


func send(text: String) -> Error:
	return _peer.send_text(text)


func close() -> void:
	_peer.close()


func close_code() -> int:
	return _peer.get_close_code()


func close_reason() -> String:
	return _peer.get_close_reason()
