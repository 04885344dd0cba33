extends "res://addons/roomraft/internal/platform.gd"
# Scripted servers on a virtual clock, as tests/sdk/scenarios/README.md describes them.

const Json := preload("res://addons/roomraft/internal/json.gd")
const Pattern := preload("pattern.gd")

const SEAT := {"success": true, "roomId": "room", "playerId": "ada", "sessionToken": "secret"}
const FRAME_MS := 10

var now := 0
var servers := {}
var sockets: Array[FakeSocket] = []
# The client's packets, each as `{name, data, number, to}`.
var sent := []
var warnings: Array[String] = []
var is_web := false

var _loop: WeakRef
var _requester := ""
# Each is `[time, packets, socket, id]`.
var _answers := []


func _init(client: RoomraftClient, addresses := ["a"]) -> void:
	_loop = weakref(client._loop)
	client.addresses = addresses
	client._context.platform = self


func now_ms() -> float:
	return now


func date_ms() -> float:
	return now


func random() -> float:
	return 0.5


func new_socket() -> _Socket:
	var socket := FakeSocket.new()
	socket.drops_when_full = is_web
	sockets.append(socket)
	return socket


func warn(text: String) -> void:
	warnings.append(text)


func open_sockets() -> Array[FakeSocket]:
	return sockets.filter(func(socket: FakeSocket) -> bool: return socket.code == 0)


# Lets client and servers act until nothing is due.
func settle() -> void:
	var is_busy := true
	while is_busy:
		var count := sockets.size() + open_sockets().size()
		_loop.get_ref().poll()
		is_busy = _serve() or count != sockets.size() + open_sockets().size()


func advance(ms: int, frame_ms := FRAME_MS) -> void:
	var end := now + ms
	while now < end:
		now = mini(now + frame_ms, end)
		settle()


# The packets arrive together, by default on the newest open connection.
func deliver(packets: Array, socket: FakeSocket = null, id: Variant = null) -> void:
	if socket == null and packets:
		socket = open_sockets()[-1]
	for packet: Variant in filled(packets, id):
		if socket.code != 0:
			return
		if packet is Array:
			socket.incoming.append(Json.stringify(packet))
		elif "close" in packet:
			socket.code = packet.close
		else:
			socket.incoming.append(packet.text if "text" in packet else _bytes(packet.bytes))


func receive(packets: Array, socket: FakeSocket = null) -> void:
	deliver(packets, socket)
	settle()


func filled(value: Variant, id: Variant = null) -> Variant:
	var text := Json.stringify(value).replace('"<id>"', str(id)).replace("<client>", _requester)
	if "<" in text:
		for found: RegExMatch in RegEx.create_from_string("<(\\d+) (.)>").search_all(text):
			var repeated := found.get_string(2).repeat(found.get_string(1).to_int())
			text = text.replace(found.get_string(), repeated)
	return Json.parse(text)


func _bytes(numbers: Array) -> Variant:
	return PackedByteArray(numbers)


# Returns whether anything has happened.
func _serve() -> bool:
	var has_acted := false
	for socket: FakeSocket in sockets:
		if socket.code == 0 and not socket.has_opened:
			has_acted = _shake_hands(socket) or has_acted
		while socket.outgoing:
			_answer(Json.parse(socket.outgoing.pop_front()), socket)
			has_acted = true
	for answer: Array in _answers.duplicate():
		if answer[0] <= now:
			_answers.erase(answer)
			deliver(answer[1], answer[2], answer[3])
			has_acted = true
	return has_acted


func _shake_hands(socket: FakeSocket) -> bool:
	if socket.opens_at < 0:
		var server: Dictionary = servers.get(socket.host(), {})
		socket.opens_at = now + server.get("handshakeMs", 0)
		socket.is_refused = server.get("down", false)
	if now < socket.opens_at:
		return false
	socket.has_opened = not socket.is_refused
	socket.code = -1 if socket.is_refused else 0
	return true


func _answer(packet: Array, socket: FakeSocket) -> void:
	var named := {"name": "heartbeat", "to": socket.host()}
	var accepted := []
	match packet:
		[0, var id, var call_name, var input]:
			named.merge({"name": call_name, "data": input}, true)
			accepted = [[1, id, SEAT]]
		[3, _, var message, ..]:
			named.merge({"name": message.type, "data": message.get("data")}, true)
			if packet.size() > 3:
				named.number = packet[3]
		[8, ..]:
			named.merge({"name": "$step", "data": packet.slice(1)}, true)
		[9, ..]:
			accepted = [packet]
	sent.append(named)
	if named.name == "$request" and _requester.is_empty():
		_requester = named.data.client
	var rule := _rule_for(named)
	var packets := []
	for answer: Variant in rule.get("send", ["accept"]):
		packets.append_array(accepted if answer is String else [answer])
	if packets:
		_answers.append(
			[now + rule.get("afterMs", 0), packets, socket, packet.slice(1, 2).pop_back()]
		)


func _rule_for(named: Dictionary) -> Dictionary:
	var rules: Array = servers.get(named.to, {}).get("rules", [])
	for rule: Dictionary in rules:
		if Pattern.matches(rule.on, named):
			if rule.get("once"):
				rules.erase(rule)
			return rule
	return {}


class FakeSocket:
	extends "res://addons/roomraft/internal/socket.gd"

	var url: String
	var opens_at := -1
	var is_refused := false
	var has_opened := false
	# The close code, or 0.
	var code := 0
	var reason := ""
	var incoming := []
	var outgoing := []

	func host() -> String:
		return url.get_slice("/", 2)

	func open(target: String, _bytes_max: int, _tls_options: TLSOptions) -> Error:
		url = target
		return OK

	func poll() -> Array:
		var packets := incoming
		incoming = []
		return packets

	func state() -> WebSocketPeer.State:
		if code != 0:
			return WebSocketPeer.STATE_CLOSED
		return WebSocketPeer.STATE_OPEN if has_opened else WebSocketPeer.STATE_CONNECTING

	func send(text: String) -> Error:
		outgoing.append(text)
		return OK

	func close() -> void:
		code = code if code else 1000

	func close_code() -> int:
		return code

	func close_reason() -> String:
		return reason
