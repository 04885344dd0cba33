extends "task.gd"
# Sends a call to one server after another, follows redirects, and backs off after each round of
# failures. Its value is the response, and `link` is the connection that gave it.

const _Address := preload("address.gd")
const _Connector := preload("connector.gd")
const _Context := preload("context.gd")
const _Countdown := preload("countdown.gd")
const _Link := preload("link.gd")
const _Task := preload("task.gd")

const CAPABILITIES := {
	"reservations": true,
	"compactState": true,
	"listShifts": true,
	"motion": true,
	"addresses": true,
	"reasons": true,
	"counts": true
}
# What else the client adds to a call. An older server does not know all of both.
const OWN_FIELDS := ["returns", "attempt", "left"]
const REDIRECTS_MAX := 8
# How long a call waits for the earlier leaves.
const LEAVES_WAIT_MS := 3_000.0

var link: _Link
# By default, those of the address book.
var urls: Array[String] = []
# The server that has just stopped responding, if one has.
var silent_url := ""
# From the seat's previous search. That redirect is not followed again.
var failed_before := ""
# The redirect whose offer to relay the last call has accepted, if any.
var relayed_past := ""
# The wait before the first attempt.
var delay_ms := 0.0
# Set if the server chooses the room: see `call_keys` of the context.
var call_key := ""

var _context: _Context
var _connector: _Connector
var _name: String
var _first_input: Dictionary
var _timeout_ms: float
# What it waits for. Each stage returns whether it is over, and has then named the next.
var _stage := _await_start
var _deadline: _Countdown
var _created_at: float
var _retry_at := 0.0
var _turn := 0
var _is_first_round := true
var _unreachable: Array[String] = []
# What to report if time runs out.
var _failure: RoomraftError
# The last redirect with an offer to relay.
var _offered := ""
# The address for whose takeover the last call has let a server wait.
var _awaited := ""
# These belong to the current attempt.
var _input: Dictionary
var _call: _Task
var _redirect: Dictionary
var _redirect_count := 0
var _is_brief := false
# The first server that has offered to relay, and the input that accepts. Empty without an offer.
var _offer_url := ""
var _offer_input: Dictionary


func _init(context: _Context, call_name: String, input: Dictionary, timeout_ms: float) -> void:
	_context = context
	_connector = _Connector.new(context)
	_name = call_name
	_first_input = input
	_timeout_ms = timeout_ms
	_created_at = context.now_ms()
	context.woke.connect(_skip_backoff)


func poll() -> void:
	_connector.poll()
	while not is_finished and _stage.call():
		pass
	if not is_finished and _deadline and _deadline.has_expired(link and link.is_transferring()):
		var labels := ", ".join(urls.map(_Address.without_query))
		var message := "%s did not answer %s within %s" % [labels, _name, _deadline]
		finish(_failure if _failure else RoomraftError.new("TIMEOUT", message))


# Whether a server may be acting on the call, or holds a seat at the target of its redirect.
func may_have_seat() -> bool:
	var is_held: bool = _stage != _await_turn and _redirect.get("reservation") != null
	return not is_finished and (_stage == _await_response or is_held)


func _release() -> void:
	_connector.close()
	if error and link:
		link.close()


func _skip_backoff() -> void:
	delay_ms = 0.0
	_retry_at = 0.0


func _await_start() -> bool:
	if _context.now_ms() < _created_at + delay_ms:
		return false
	var takes_seat := _name in ["JoinRoom", "FindMatch"]
	if takes_seat and _context.left_tokens and _context.now_ms() < _created_at + LEAVES_WAIT_MS:
		return false
	if call_key:
		_first_input["returns"] = _context.may_return(call_key)
	if urls.is_empty():
		urls = _context.book.ordered()
	if silent_url:
		_unreachable.append(silent_url)
	_deadline = _Countdown.new(_context, _timeout_ms)
	_stage = _await_turn
	return true


func _await_turn() -> bool:
	if _context.now_ms() < _retry_at:
		return false
	_input = _first_input
	_redirect = {}
	_redirect_count = 0
	_offer_url = ""
	_connector.open_any(urls[_turn], urls)
	_stage = _await_connection
	return true


func _await_connection() -> bool:
	if link:
		link.poll()
	var opened := _connector.take()
	if opened:
		_on_connected(opened)
	elif _connector.error:
		_on_unreachable(_connector.url, _connector.error)
	return opened or _connector.error


func _await_login() -> bool:
	if not _has_response():
		return false
	var cause := _call.error
	if cause == null and not _call.value.success:
		cause = RoomraftError.new("UNAUTHORIZED", _call.value.error)
	# A resumed seat does without the login, unless another server may be able to check it.
	if (
		cause
		and (_name != "ReconnectRoom" or link.error or (_is_first_round and cause.is_temporary()))
	):
		_on_call_failed(cause)
	else:
		_ask()
	return true


func _await_response() -> bool:
	if not _has_response():
		return false
	if _call.error:
		_on_call_failed(_call.error)
	elif "redirect" in _call.value:
		_on_redirect(_call.value)
	else:
		value = _call.value
		_warn_of_typos(value)
		finish(null)
	return true


func _has_response() -> bool:
	if not _call.is_finished:
		link.poll(Callable(), _call)
	return _call.is_finished


func _on_connected(opened: _Link) -> void:
	if link:
		link.close()
	link = opened
	_context.book.on_connected(link.url)
	# If a server is back, it was probably the client's network that failed.
	if link.url in _unreachable:
		_unreachable.clear()
	if _redirect:
		_input = _redirected(_first_input if "relay" in _input else _input)
	if _context.login_token:
		_call = link.request("Authenticate", {"token": _context.login_token})
		_stage = _await_login
	else:
		_ask()


func _on_unreachable(url: String, cause: RoomraftError) -> void:
	_context.book.on_failed(url)
	# The short wait for a learned address proves nothing.
	if url not in _unreachable and (cause.code != "TIMEOUT" or not _context.book.is_learned(url)):
		_unreachable.append(url)
	# If the server that redirects is lost as well, it was probably the client's network that failed.
	if not _redirect or link.error:
		_fail(cause)
	# The short wait does not prove that the address is wrong.
	elif _offer_url and not (_is_brief and cause.code == "TIMEOUT"):
		_accept_offer()
	elif _may_ask_again():
		_ask_for_next_owner()
	else:
		_fail(cause)


func _on_call_failed(cause: RoomraftError) -> void:
	if _offer_url and link.error and cause.is_temporary():
		_accept_offer()
	else:
		_fail(cause)


func _on_redirect(response: Dictionary) -> void:
	_redirect = response
	_redirect_count += 1
	var target := _Address.resolve_redirect(response.redirect, link.url)
	# The offer changes when its server restarts, whose address may have failed only by its death.
	if response.get("relay"):
		_offered = "%s %s" % [response.redirect, response.relay]
	if _redirect_count > REDIRECTS_MAX:
		var message := "the servers redirected the player more than %d times" % REDIRECTS_MAX
		_fail(RoomraftError.new("UNAVAILABLE", message))
	elif response.get("relay") and not relayed_past and _offered == failed_before:
		_follow("")
	elif _name == "ReconnectRoom" and target in _unreachable and not _is_avoided(response.redirect):
		_unreachable.erase(target)
		var extra := {"unreachable": response.redirect}
		# After a silent connection or a round of failures, the client's network may have failed.
		if "relay" in response and _is_first_round and target != silent_url:
			extra["relay"] = response.relay
		_ask(extra)
	else:
		_follow(target)


# An empty `target` cannot be reached.
func _follow(target: String) -> void:
	if _redirect.get("relay") and _redirect.relay != _input.get("relay"):
		_offer_url = _offer_url if _offer_url else link.url
		_offer_input = _redirected(_first_input).merged({"relay": _redirect.relay}, true)
	if _offer_url and target in ["", link.url]:
		_accept_offer()
	elif target.is_empty():
		var message := 'the redirect to "%s" is invalid, or not encrypted' % _redirect.redirect
		_fail(RoomraftError.new("INVALID_REQUEST", message))
	else:
		if _offer_url and _name == "ReconnectRoom":
			_offer_input["unreachable"] = _redirect.redirect
		# The server may not know yet that the room's owner is dead. If so, it is told next.
		var has_waited: bool = _offer_url != "" and _redirect.redirect == _awaited
		_is_brief = _may_ask_again() and not has_waited and _context.book.has_failed(target)
		_connector.open(target, _is_brief)
		_stage = _await_connection


# Makes the first server relay the player to the target of its redirect.
func _accept_offer() -> void:
	_input = _offer_input
	_redirect = {}
	if link.error == null and link.url == _offer_url:
		_ask()
	else:
		_connector.open(_offer_url, false)
		_stage = _await_connection
	_offer_url = ""


func _ask(extra := {}) -> void:
	var input := _input.merged(extra, true)
	relayed_past = _offered if "relay" in input else ""
	_awaited = "" if "relay" in input else input.get("unreachable", "")
	if _name in ["JoinRoom", "ReconnectRoom"]:
		_context.describe_attempt(input)
	_call = link.request(_name, input)
	_stage = _await_response


func _may_ask_again() -> bool:
	return _name == "ReconnectRoom" and "unreachable" not in _input


func _is_avoided(address: String) -> bool:
	return _input.get("unreachable", "") == address


# Makes the server wait for the room's next owner.
func _ask_for_next_owner() -> void:
	_input = _input.merged({"unreachable": _redirect.redirect})
	_offer_url = ""
	_ask()


# The input for the target of the redirect.
func _redirected(before: Dictionary) -> Dictionary:
	if _name != "JoinRoom":
		return before
	var input := before.merged({"roomId": _redirect.roomId}, true)
	# With the type, the first target picks another room if this one refuses. Later ones must not.
	if input.erase("reservation"):
		input.erase("roomType")
	if _redirect.get("reservation"):
		input["reservation"] = _redirect.reservation
	return input


func _fail(cause: RoomraftError) -> void:
	if link:
		link.close()
	if not cause.is_temporary():
		finish(cause)
		return
	# A server's refusal, which may name a limit, says more than another server being down.
	if _is_refusal(cause) or not _is_refusal(_failure):
		_failure = cause
	_turn = (_turn + 1) % urls.size()
	if _turn == 0:
		_is_first_round = false
		var now := _context.now_ms()
		_retry_at = now + _context.backoff_ms(now - _created_at - delay_ms)
	_stage = _await_turn


func _is_refusal(cause: RoomraftError) -> bool:
	return cause and cause.code in ["UNAVAILABLE", "RATE_LIMITED"]


func _warn_of_typos(response: Dictionary) -> void:
	for field: String in response.get("unknownFields", []):
		if field not in OWN_FIELDS and field not in CAPABILITIES:
			_context.platform.warn(
				'the server does not know the option "%s"' % field.to_snake_case()
			)
