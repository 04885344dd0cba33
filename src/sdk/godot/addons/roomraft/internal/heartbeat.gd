extends RefCounted
# Decides when to send a heartbeat, and tells a dead connection from a slow one.
#
# A WebSocket shows nothing of a message until it is complete, and a heartbeat queues behind it. So
# the server announces large messages, and reports progress while it receives one.
#
# A check is a heartbeat with a deadline. A periodic heartbeat has none, and keeps the ping current.

const SILENT_SECONDS := 3
# Within the promised 5 s, also if ticks are late.
const PERIOD_SECONDS := 4
# The slowest supported download.
const DOWNLOAD_BYTES_PER_SECOND := 8.0 * 1024
# The slowest supported upload without progress reports, as through a proxy that buffers.
const UPLOAD_BYTES_PER_SECOND := 32.0 * 1024

# Multiplies the timeout.
var tolerance := 1
# The last round trip.
var ping_ms := NAN
# That of the last check that met its deadline.
var clock_ping_ms := NAN
# Seconds since the last check or sign of progress.
var age := 0
var is_silent := false

# The checks whose deadline runs.
var _pending: Array[Dictionary] = []
# All heartbeats whose echo may still come.
var _unanswered: Array[Dictionary] = []
var _last_number := 0
var _seconds_since_sent := 0
# How many messages need no further check.
var _checked_count := 0
# Whether anything arrived since the last tick or check.
var _has_received := true
# How much longer the announced message may take.
var _download_seconds := 0


# Whether a large message is under way, in either direction.
func is_transferring() -> bool:
	return _download_seconds > 0 or (not _pending.is_empty() and _pending[0].upload_seconds > age)


func is_periodic_due() -> bool:
	return _seconds_since_sent >= PERIOD_SECONDS


# Call once a second, with the number of the newest message that no echo has confirmed, or 0.
# Returns whether to send a check.
func tick(last_unconfirmed: int) -> bool:
	if _download_seconds > 0:
		_download_seconds -= 1
		# The server's pings queue behind the message too, so it gets no pongs.
		return true
	age += 1
	_seconds_since_sent += 1
	if not _pending.is_empty():
		if age < SILENT_SECONDS * tolerance + _pending[0].upload_seconds:
			return false
		if not _has_received:
			is_silent = true
			return false
		# The server drops heartbeats above its rate limit.
		_pending.clear()
	var is_due := not _has_received or last_unconfirmed > _checked_count or is_nan(ping_ms)
	_has_received = false
	return is_due


# Returns the heartbeat's number.
func on_sent(now: float, sent_count: int, unconfirmed_bytes: int, is_check: bool) -> int:
	_last_number += 1
	var sent := {
		"number": _last_number,
		"is_check": is_check,
		"at": now,
		"sent_count": sent_count,
		"upload_seconds": floori(unconfirmed_bytes / UPLOAD_BYTES_PER_SECOND),
	}
	_unanswered.append(sent)
	_seconds_since_sent = 0
	if is_check:
		_pending.append(sent)
		_restart()
	return _last_number


# Call for each packet except an echo.
func on_packet() -> void:
	_has_received = true
	_download_seconds = 0


func on_busy(bytes: int, is_receiving: bool) -> void:
	_download_seconds = ceili(bytes / DOWNLOAD_BYTES_PER_SECOND)
	if is_receiving:
		_restart()


# Returns how many messages the reply confirms, counted from the connection's first.
func on_reply(now: float, number: Variant) -> int:
	var answered := _answered_by(number)
	# The echo of a periodic heartbeat can meet a deadline, but must not postpone the next check.
	if answered.is_empty() or answered.is_check or not _pending.is_empty():
		on_packet()
	if answered.is_empty():
		return 0
	while not _unanswered.is_empty() and _unanswered[0].number <= answered.number:
		_unanswered.pop_front()
	ping_ms = now - answered.at
	# The late echo of an earlier check also shows that the server is alive.
	if answered.is_check and not _pending.is_empty():
		var check: Dictionary = _pending.pop_front()
		_checked_count = check.sent_count
		if check == answered:
			clock_ping_ms = ping_ms
	return answered.sent_count


func _answered_by(number: Variant) -> Dictionary:
	for sent in _unanswered:
		if sent.number == number:
			return sent
	return {}


func _restart() -> void:
	age = 0
	_has_received = false
