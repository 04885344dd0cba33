extends RefCounted
# Polls the tasks of a client once a frame.
#
# The tree's signal also comes while the tree is paused, and after the client has been freed. So the
# client's rooms still leave in order. When the game quits, no frame follows, so its seats are kept.

const _Context := preload("context.gd")
const _LateLeave := preload("late_leave.gd")
const _Loop := preload("loop.gd")
const _Task := preload("task.gd")

var _context: _Context
# Each task, with the object that the game knows it by: that must live as long.
var _tasks := {}
var _is_stopped := false


func _init(context: _Context) -> void:
	_context = context
	context.left_unheard.connect(_on_left_unheard)


# A lambda that uses a room and is connected to it would keep it in memory for ever.
static func forget_listeners(holder: RefCounted) -> void:
	for source: Dictionary in holder.get_signal_list() if holder else []:
		for connection: Dictionary in holder.get_signal_connection_list(source.name):
			holder.disconnect(source.name, connection.callable)


func add(task: _Task, holder: RefCounted = null) -> void:
	_tasks[task] = holder
	if not _frames().is_connected(_on_frame):
		# The bound argument keeps this object alive.
		_frames().connect(_on_frame.bind(self))


func tasks() -> Array:
	return _tasks.keys()


func holders() -> Array:
	return _tasks.values()


func stop(is_immediate: bool) -> void:
	_is_stopped = true
	if is_immediate:
		for task: _Task in _tasks.keys():
			task.stop()


func poll() -> void:
	_context.scenes.look()
	for task: _Task in _tasks.keys():
		if _is_stopped:
			task.stop()
		if not task.is_finished:
			task.poll()
		if task.is_finished:
			_Loop.forget_listeners(_tasks[task])
			_tasks.erase(task)
	_context.poll_closing_sockets()


func _notification(what: int) -> void:
	if what == NOTIFICATION_PREDELETE:
		for holder: RefCounted in _tasks.values():
			_Loop.forget_listeners(holder)


func _on_left_unheard(token: String) -> void:
	if not _is_stopped:
		add(_LateLeave.new(_context, token))


func _on_frame(_self: RefCounted) -> void:
	poll()
	if _tasks.is_empty() and _context.closing_sockets.is_empty():
		_frames().disconnect(_on_frame)


func _frames() -> Signal:
	return (Engine.get_main_loop() as SceneTree).process_frame
