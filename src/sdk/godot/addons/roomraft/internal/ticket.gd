extends "task.gd"
# A player's place in a queue, kept across connections. It ends with the match's `seat`.

signal updated(queue: String, status: Dictionary)

const _Context := preload("context.gd")
const _Fields := preload("fields.gd")
const _Link := preload("link.gd")
const _Search := preload("search.gd")
const _Seat := preload("seat.gd")
const _Ticket := preload("ticket.gd")

const REQUEUE_TIMEOUT_MS := 60_000.0
# Gives a backoff of up to a second.
const SEAT_LOST_OUTAGE_MS := 4_000.0
# How long the queue's connection stays open during a join, so that a cancel can give the seat up.
const LINGER_MS := 1_000.0

var queue: String
var seat: _Seat
var team := 0

var _context: _Context
var _options: Dictionary
var _has_begun := false
# Proves to the next server how long the player has waited.
var _resume := ""
# Whether it asks for the seat that the login has. One found after a wait would be another device's.
var _returns := true
var _search: _Search
var _link: _Link
var _match := {}
var _lingers_until := 0.0


func _init(context: _Context, queue_name: String, options: Dictionary) -> void:
	queue = queue_name
	_context = context
	_options = options
	context.tickets.append(weakref(self))


# The searches whose callers still wait.
static func running(context: _Context) -> Array[_Ticket]:
	var tickets: Array[_Ticket] = []
	for known: WeakRef in context.tickets.duplicate():
		var ticket: _Ticket = known.get_ref()
		if ticket and not ticket.is_settled:
			tickets.append(ticket)
		else:
			context.tickets.erase(known)
	return tickets


func poll() -> void:
	if not _has_begun:
		_begin()
	if _search:
		_poll_search()
	if _link:
		_link.poll(_on_message)
	if _match and seat == null and not is_settled and not _rivals().any(_is_joining):
		_join()
	if seat:
		_poll_seat()
	elif _link and _link.error and not _match and not is_settled:
		_context.book.on_failed(_link.url)
		_enter(REQUEUE_TIMEOUT_MS, _context.backoff_ms(0.0))


func stop() -> void:
	_end(RoomraftError.new("CANCELLED", "the search was cancelled"))


func _release() -> void:
	if _search:
		_search.stop()
		_search = null
	if _link:
		_link.close()
		_link = null


func _begin() -> void:
	_has_begun = true
	for rival: _Ticket in _rivals():
		if rival.queue != queue or not rival._has_begun:
			continue
		if rival._options == _options:
			_take_over(rival)
			return
		rival._end(_replaced())
	if not is_settled:
		_resume = _context.past_matches.take_wait(queue)
		_enter(_context.timeout_ms, 0.0)


# The seat of an equal search may be held or taken already.
func _take_over(rival: _Ticket) -> void:
	for field: String in [
		"seat", "team", "_resume", "_returns", "_search", "_link", "_match", "_lingers_until"
	]:
		set(field, rival.get(field))
	rival.seat = null
	rival._search = null
	rival._link = null
	rival.finish(_replaced())


func _end(cause: RoomraftError) -> void:
	if is_settled:
		return
	# A closed connection alone would leave the seat held, if its match has just been announced.
	if _link:
		_link.request("LeaveQueue", {})
	if seat == null:
		finish(cause)
		return
	_release()
	seat.stop()
	error = cause
	settle()


func _enter(timeout_ms: float, delay_ms: float) -> void:
	_release()
	var input := _options.merged({"queue": queue, "addresses": true, "reasons": true}, true)
	input.erase("playerData")
	if _resume:
		input["resume"] = _resume
	if _context.past_matches.room_ids:
		input["formerRooms"] = _context.past_matches.room_ids
	_search = _Search.new(_context, "FindMatch", input, timeout_ms)
	_search.delay_ms = delay_ms
	_search.call_key = queue if _returns else ""


func _poll_search() -> void:
	_search.poll()
	if _search.error:
		finish(_search.error)
	elif _search.is_finished:
		_link = _search.link
		_search = null


func _on_message(message_name: String, data: Variant) -> void:
	if message_name == "$match":
		_match = data
	elif message_name == "$unmatched":
		var notice: Dictionary = data
		finish(RoomraftError.new(notice.code, notice.message, notice.get("reason", "")))
	elif message_name == "$waiting":
		_returns = false
		var status := _Fields.from_protocol(data)
		_resume = status.get("resume", _resume)
		status.erase("resume")
		updated.emit(queue, status)


func _join() -> void:
	var input := {"roomId": _match.roomId, "reservation": _match.reservation}
	if "playerData" in _options:
		input["playerData"] = _options.playerData
	team = _match.get("team", 0)
	seat = _Seat.new(_context, "JoinRoom", input)
	seat.call_key = queue
	seat.ended.connect(_context.past_matches.on_ended.bind(queue, _resume))
	_lingers_until = _context.now_ms() + LINGER_MS


func _poll_seat() -> void:
	if _context.now_ms() >= _lingers_until:
		_release()
	# The game must get the room before the messages that follow its first state.
	seat.settled.connect(_on_joined)
	var polled := seat
	polled.poll()
	polled.settled.disconnect(_on_joined)
	if is_settled and polled.is_finished:
		finish(error)


func _on_joined() -> void:
	var cause := seat.error
	if cause and (cause.code == "NOT_FOUND" or cause.is_temporary()):
		seat = null
		_match = {}
		_returns = _returns and cause.is_temporary()
		_enter(REQUEUE_TIMEOUT_MS, _context.backoff_ms(SEAT_LOST_OUTAGE_MS))
		return
	_context.past_matches.add(_match.roomId)
	var rivals := _rivals()
	finish(cause)
	if cause == null:
		for rival: _Ticket in rivals:
			rival._end(_replaced())


func _rivals() -> Array[_Ticket]:
	var rivals := running(_context)
	rivals.erase(self)
	return rivals


func _is_joining(ticket: _Ticket) -> bool:
	return ticket.seat != null


func _replaced() -> RoomraftError:
	var message := "another search of this client has replaced this one"
	return RoomraftError.new("INVALID_REQUEST", message, "replaced")
