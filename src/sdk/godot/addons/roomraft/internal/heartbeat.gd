extends RefCounted
# Decides when to send a heartbeat, and tells a dead connection from a slow one.
#
# A WebSocket shows nothing of a message until it is complete, and a heartbeat queues behind it. So
# the server announces large messages, and reports progress while it receives one.

const SILENT_SECONDS := 3
# The slowest supported download.
const DOWNLOAD_BYTES_PER_SECOND := 8.0 * 1024
# The slowest supported upload without progress reports, as through a proxy that buffers.
const UPLOAD_BYTES_PER_SECOND := 32.0 * 1024

# Multiplies the timeout.
var tolerance := 1
# The last round trip.
var ping_ms := NAN
# Seconds since the last heartbeat or sign of progress.
var age := 0
var is_silent := false

# Unanswered heartbeats.
var _pending: Array[Dictionary] = []
# Whether anything arrived since the last tick or heartbeat.
var _has_received := true
# How much longer the announced message may take.
var _download_seconds := 0


# Whether a large message is under way, in either direction.
func is_transferring() -> bool:
	return _download_seconds > 0 or (not _pending.is_empty() and _pending[0].upload_seconds > age)


# Call once a second. Returns whether to send a heartbeat.
func tick(has_unconfirmed: bool) -> bool:
	if _download_seconds > 0:
		_download_seconds -= 1
		# The server's pings queue behind the message too, so it gets no pongs.
		return true
	age += 1
	if not _pending.is_empty():
		if age < SILENT_SECONDS * tolerance + _pending[0].upload_seconds:
			return false
		if not _has_received:
			is_silent = true
			return false
		# The server drops heartbeats above its rate limit.
		_pending.clear()
	var is_due := not _has_received or has_unconfirmed or is_nan(ping_ms)
	_has_received = false
	return is_due


func on_sent(now: float, sent_count: int, unconfirmed_bytes: int) -> void:
	var upload_seconds := floori(unconfirmed_bytes / UPLOAD_BYTES_PER_SECOND)
	_pending.append({"at": now, "sent_count": sent_count, "upload_seconds": upload_seconds})
	_restart()


func on_packet() -> void:
	_has_received = true
	_download_seconds = 0


func on_busy(bytes: int, is_receiving: bool) -> void:
	_download_seconds = ceili(bytes / DOWNLOAD_BYTES_PER_SECOND)
	if is_receiving:
		_restart()


# Returns how many messages the reply confirms, counted from the connection's first.
func on_reply(now: float) -> int:
	if _pending.is_empty():
		return 0
	var heartbeat: Dictionary = _pending.pop_front()
	ping_ms = now - heartbeat.at
	return heartbeat.sent_count


func _restart() -> void:
	age = 0
	_has_received = false
