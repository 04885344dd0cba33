extends RefCounted
# What the tasks of one client share.

# The app has come to the front: a connection may be dead, or possible again.
signal woke
# The player has left this seat, and no server has heard of that.
signal left_unheard(token: String)

const _AddressBook := preload("address_book.gd")
const _PastMatches := preload("past_matches.gd")
const _Platform := preload("platform.gd")
const _Scenes := preload("scenes.gd")
const _Socket := preload("socket.gd")

const TIMEOUT_MS := 10_000.0
# Of a longer frame, only this counts towards timeouts: nothing was read meanwhile.
const FRAME_MS_MAX := 1_000.0
const CLOSE_MS := 1_000.0
const BACKOFF_MIN_MS := 100.0
const BACKOFF_MAX_MS := 2_000.0

var platform := _Platform.new():
	set(value):
		platform = value
		book = _AddressBook.new(value)
var book := _AddressBook.new(platform)
var past_matches := _PastMatches.new()
var scenes := _Scenes.new()
var login_token := ""
var tls_options: TLSOptions
# Only a browser pays for the part of a buffer that is never used.
var download_bytes_max := (4 if OS.has_feature("web") else 32) * 1024 * 1024
# For a call, including its retries.
var timeout_ms := TIMEOUT_MS
# How long the last successful handshake took.
var handshake_ms := 0.0
# Weak references to the searches in queues.
var tickets: Array[WeakRef] = []
# For each seat, a text that is the same for calls that would return to it.
var call_keys := {}
# The session tokens of the leaves that no server has heard yet.
var left_tokens: Array[String] = []
# Each with its deadline. A socket that is dropped at once may lose its last packets.
var closing_sockets := {}

var _id := Crypto.new().generate_random_bytes(4).decode_u32(0)
var _attempts := 0
var _awake_ms := 0.0
var _looked_at := 0.0


func now_ms() -> float:
	return platform.now_ms()


# The clock of timeouts. It stands still while the game is blocked or suspended.
func awake_ms() -> float:
	var now := now_ms()
	_awake_ms += minf(now - _looked_at, FRAME_MS_MAX)
	_looked_at = now
	return _awake_ms


# Whether a call should get the seat that its login has.
func may_return(call_key: String) -> bool:
	return left_tokens.is_empty() and call_key not in call_keys.values()


# Tells a room which of this client's calls is the latest, and which seats it has left.
func describe_attempt(input: Dictionary) -> void:
	_attempts += 1
	input["attempt"] = [_id, _attempts]
	if left_tokens:
		input["left"] = left_tokens.duplicate()


# For one handshake or request.
func attempt_ms() -> float:
	return maxf(timeout_ms, TIMEOUT_MS)


# A random wait that grows with the outage, so that players do not all return at once.
func backoff_ms(outage_ms: float) -> float:
	return clampf(outage_ms / 4.0, BACKOFF_MIN_MS, BACKOFF_MAX_MS) * (0.5 + platform.random() / 2.0)


func close(socket: _Socket) -> void:
	socket.close()
	closing_sockets[socket] = now_ms() + CLOSE_MS


func poll_closing_sockets() -> void:
	for socket: _Socket in closing_sockets.keys():
		socket.poll()
		if socket.state() == WebSocketPeer.STATE_CLOSED or now_ms() > closing_sockets[socket]:
			closing_sockets.erase(socket)
