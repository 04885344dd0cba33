extends RefCounted
# Opens the connections of one search.
#
# A handshake that takes long means a dead server or a slow network. It continues while the search
# tries the next address, and the first connection to open is used. Browsers run one handshake per
# server at a time, so a second attempt at the same server replaces the first and gets more time.

const _Address := preload("address.gd")
const _Context := preload("context.gd")
const _Countdown := preload("countdown.gd")
const _Link := preload("link.gd")

const FAILOVER_MS := 3_000.0
const EXTRA_WAIT_MS := 4_000.0
# With two handshake times, the wait for a server that may well be gone.
const SHORT_WAIT_MS := 250.0

# The address whose turn it is.
var url: String
# Why the wait for it has ended without a connection.
var error: RoomraftError

var _context: _Context
# Connections that have not been handed out.
var _attempts: Array[_Link] = []
var _attempt: _Link
var _accepted: Array[String]
var _wait: _Countdown
var _replaced_count := 0


func _init(context: _Context) -> void:
	_context = context


# An earlier attempt at another of `urls` may still win.
func open_any(target: String, urls: Array[String]) -> void:
	if urls.size() == 1:
		# A single address may be a load balancer, which sends a new attempt to another server.
		_abort_rivals(target)
		open(target, false)
	else:
		# A learned address may be hours old, and must not keep the client from a load balancer.
		_begin(target, urls, _short_wait_ms() if _context.book.is_learned(target) else FAILOVER_MS)


# After a brief wait the handshake continues, and a later call uses it.
func open(target: String, is_brief: bool) -> void:
	var wait_ms := maxf(FAILOVER_MS, _context.handshake_ms * 1.5)
	_begin(target, [target], _short_wait_ms() if is_brief else wait_ms)


func poll() -> void:
	for link: _Link in _attempts.duplicate():
		link.poll()
		if link.error:
			_attempts.erase(link)


# Returns the connection once it is open, or sets `error`.
func take() -> _Link:
	for link: _Link in _attempts:
		if link.has_opened and link.url in _accepted:
			_attempts.erase(link)
			_replaced_count = 0
			return link
	error = _attempt.error
	if error == null and _wait.has_expired():
		var message := "%s did not accept the connection in time" % _Address.without_query(url)
		error = RoomraftError.new("TIMEOUT", message)
	return null


func close() -> void:
	for link: _Link in _attempts:
		link.close()
	_attempts.clear()


func _short_wait_ms() -> float:
	return SHORT_WAIT_MS + 2.0 * _context.handshake_ms


func _begin(target: String, accepted: Array[String], wait_ms: float) -> void:
	url = target
	error = null
	_accepted = accepted
	_attempt = null
	for link: _Link in _attempts:
		if link.url == target and link.error == null:
			_attempt = link
	if _attempt == null:
		_abort_rivals(target)
		_attempt = _Link.new(_context, target)
		_attempts.append(_attempt)
	_wait = _Countdown.new(_context, wait_ms + _replaced_count * EXTRA_WAIT_MS)


func _abort_rivals(target: String) -> void:
	for link: _Link in _attempts.duplicate():
		if not link.has_opened and _Address.host(link.url) == _Address.host(target):
			_attempts.erase(link)
			_replaced_count += 1
			link.close()
