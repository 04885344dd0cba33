extends Node2D
## Plays `cargo run --example shooter`, in one room with its browser page.
##
## Move with WASD or the arrows, and shoot with the mouse. K kills the room's server. For other
## servers, pass their addresses after `--`.

const Arena := preload("arena.gd")
const Rules := preload("rules.gd")

var room: RoomraftRoom
var me: RoomraftPrediction
var others: RoomraftInterpolation

# A short press begins and ends between two steps, so it is kept until the next one.
var _has_clicked := false

@onready var _client: RoomraftClient = $RoomraftClient
@onready var _arena: Arena = $Arena
@onready var _camera: Camera2D = $Camera
@onready var _news: Label = $Overlay/News


func _ready() -> void:
	set_process(false)
	if OS.get_cmdline_user_args():
		_client.addresses = OS.get_cmdline_user_args()
	room = await _client.join_or_create("shooter", {"player_data": {"name": "Godot"}})
	if room.error:
		_news.text = room.error.message
		return
	me = RoomraftPrediction.new(room, Rules.read, Rules.step, _keys)
	me.jump_counter = "teleports"
	others = RoomraftInterpolation.new(room, _fighters)
	others.jump_counter = "teleports"
	others.angles = {"aim": TAU}
	others.is_adaptive = true
	room.message_received.connect(_on_message_received)
	set_process(true)


func _process(_delta: float) -> void:
	var body: Variant = me.value()
	var fighters: Dictionary = others.value().duplicate()
	var own: Variant = _fighters(room).get(room.player_id)
	if body and own:
		fighters[room.player_id] = own.merged({"x": body.x, "y": body.y, "aim": _aim()}, true)
		_camera.position = Vector2(body.x, body.y)
	_arena.show_fighters(fighters, room.player_id)
	_news.text = _report()


func _unhandled_input(event: InputEvent) -> void:
	if event is InputEventMouseButton and event.is_pressed():
		_has_clicked = true
	elif event is InputEventKey and event.is_pressed() and event.keycode == KEY_K and room:
		room.send("crash")


func _fighters(source: RoomraftRoom) -> Dictionary:
	return source.own.fighters if source.own else {}


func _keys(body: Variant) -> Dictionary:
	var keys := {
		"dx": _key(KEY_D, "ui_right") - _key(KEY_A, "ui_left"),
		"dy": _key(KEY_S, "ui_down") - _key(KEY_W, "ui_up"),
	}
	if (
		body
		and body.reload == 0
		and (_has_clicked or Input.is_mouse_button_pressed(MOUSE_BUTTON_LEFT))
	):
		keys.fire = _aim()
	_has_clicked = false
	return keys


func _key(key: Key, action: StringName) -> int:
	return int(Input.is_physical_key_pressed(key) or Input.is_action_pressed(action))


func _aim() -> float:
	return _camera.position.angle_to_point(get_global_mouse_position())


func _on_message_received(type: String, shot: Variant) -> void:
	if type == "shot" and shot.by == room.player_id:
		_arena.add_shot(shot)
	elif type == "shot":
		others.when_shown(_arena.add_shot.bind(shot))


func _report() -> String:
	if room.status == RoomraftRoom.Status.LEFT:
		return "The match is gone: %s" % room.error
	if me.is_stalled() or room.status == RoomraftRoom.Status.RECONNECTING:
		return "Waiting for the server …"
	var lines := [
		"Round trip %d ms, corrected by %d px" % [room.round_trip() * 1000, me.corrected_by]
	]
	if room.state.server:
		lines.append("Server %s: K kills it" % room.state.server)
	for row: Array in room.state.best:
		lines.append("%s: %d" % row)
	return "\n".join(lines)
