extends RefCounted
# Delivers a room's messages to the game's signals, and keeps them until one is connected.

const _Context := preload("context.gd")

const EARLY_MAX := 1_000

var _context: _Context
var _messages := Signal()
var _binaries := Signal()
var _errors := Signal()
# The signal's arguments for each message that waits.
var _waiting: Array[Array] = []
var _reports: Array[RoomraftError] = []
var _has_had_listener := false
var _dropped_count := 0


func _init(context: _Context) -> void:
	_context = context


func listen(messages: Signal, binaries: Signal, errors: Signal) -> void:
	_messages = messages
	_binaries = binaries
	_errors = errors


# Takes the type and the data of a message, or only the bytes of a binary one.
func deliver(arguments: Array) -> void:
	_waiting.append(arguments)
	flush()
	if _waiting.size() > EARLY_MAX:
		_waiting.pop_front()
		_dropped_count += 1


# Tells the game later, because its handler may call `send` again.
func report(message: String, code := "INVALID_REQUEST") -> void:
	_reports.append(RoomraftError.new(code, message))


func flush() -> void:
	_has_had_listener = _has_had_listener or _is_heard(_messages) or _is_heard(_binaries)
	while _has_had_listener and not _waiting.is_empty():
		var arguments: Array = _waiting.pop_front()
		if arguments.size() == 1:
			_binaries.emit(arguments[0])
		else:
			_messages.emit(arguments[0], arguments[1])
	if _has_had_listener and _dropped_count > 0:
		var text := "dropped the oldest %d messages: only %d are kept until a signal is connected"
		report(text % [_dropped_count, EARLY_MAX])
		_dropped_count = 0
	var reports := _reports
	_reports = []
	for error: RoomraftError in reports:
		if _is_heard(_errors):
			_errors.emit(error)
		else:
			_context.platform.warn(error.message)


func _is_heard(source: Signal) -> bool:
	return source.get_object() != null and not source.get_connections().is_empty()
