extends RefCounted
# Delivers a room's messages to the game's signals, and keeps them while none is connected, and
# between two scenes.

const _Context := preload("context.gd")
const _Scenes := preload("scenes.gd")

const WAITING_MAX := 1_000
const MISSED := "$missed"

# That of the message whose signal is being emitted.
var is_late := false

var _context: _Context
var _messages := Signal()
var _binaries := Signal()
var _errors := Signal()
# For each message that waits, the signal's arguments.
var _waiting: Array[Array] = []
var _reports: Array[RoomraftError] = []
var _dropped_count := 0
var _has_missed := false


func _init(context: _Context) -> void:
	_context = context


func listen(messages: Signal, binaries: Signal, errors: Signal) -> void:
	_messages = messages
	_binaries = binaries
	_errors = errors


# Takes the type, the data and the lateness of a message, or only the bytes of a binary one.
func deliver(arguments: Array) -> void:
	_waiting.append(arguments)
	flush()
	while _waiting.size() > WAITING_MAX and not _has_listener():
		_waiting.pop_front()
		_has_missed = true
		_dropped_count += 1


# Tells the game later, because its handler may call `send` again.
func report(message: String, code := "INVALID_REQUEST") -> void:
	_reports.append(RoomraftError.new(code, message))


# After the last flush, no next scene can get the messages.
func flush(is_last := false) -> void:
	while not _waiting.is_empty() and _has_listener() and (is_last or not _awaits_next_scene()):
		var arguments: Array = [MISSED, {}] if _has_missed else _waiting.pop_front()
		_has_missed = false
		if arguments.size() == 1:
			_binaries.emit(arguments[0])
		else:
			is_late = arguments.size() > 2 and arguments[2]
			_messages.emit(arguments[0], arguments[1])
			is_late = false
	if _dropped_count > 0 and _has_listener():
		var text := "dropped the oldest %d messages: only %d are kept until a signal is connected"
		report(text % [_dropped_count, WAITING_MAX])
		_dropped_count = 0
	var reports := _reports
	_reports = []
	for error: RoomraftError in reports:
		if _is_heard(_errors):
			_errors.emit(error)
		else:
			_context.platform.warn(error.message)


func _has_listener() -> bool:
	return _is_heard(_messages) or _is_heard(_binaries)


# A listener that outlives the scene, such as an autoload, may collect what the next one reads.
func _awaits_next_scene() -> bool:
	for connection: Dictionary in _messages.get_connections() + _binaries.get_connections():
		var listener: Callable = connection.callable
		var node := listener.get_object() as Node
		var has_left := node and not node.is_inside_tree() and _context.scenes.is_changing()
		if not has_left and not _Scenes.is_being_freed(node):
			return false
	return true


func _is_heard(source: Signal) -> bool:
	return source.get_object() != null and source.has_connections()
