extends Node2D
## Draws the arena, the fighters and their shots.

const Rules := preload("rules.gd")

const SHOT_MS := 260.0

var _fighters := {}
var _own_id := ""
var _shots: Array[Dictionary] = []


func show_fighters(fighters: Dictionary, own_id: String) -> void:
	_fighters = fighters
	_own_id = own_id
	while _shots and Time.get_ticks_msec() - _shots[0].at > SHOT_MS:
		_shots.pop_front()
	queue_redraw()


func add_shot(shot: Dictionary) -> void:
	_shots.append(shot.merged({"at": Time.get_ticks_msec()}))


func _draw() -> void:
	draw_rect(Rect2(0, 0, Rules.WIDTH, Rules.HEIGHT), Color("121726"))
	for pillar: Vector2 in Rules.PILLARS:
		draw_circle(pillar, Rules.PILLAR_RADIUS, Color("2b3554"))
	for id: String in _fighters:
		_draw_fighter(_fighters[id], _color(id))
	for shot: Dictionary in _shots:
		var from := Vector2(shot.x, shot.y)
		var to: Vector2 = from + Vector2.from_angle(shot.aim) * shot.length
		var color := Color(_color(shot.by), 1.0 - (Time.get_ticks_msec() - shot.at) / SHOT_MS)
		draw_line(from, to, color, 3.0, true)
		if shot.hit:
			draw_circle(to, 40.0 if shot.is_fatal else 14.0, color)


func _draw_fighter(fighter: Dictionary, color: Color) -> void:
	var at := Vector2(fighter.x, fighter.y)
	draw_line(at, at + Vector2.from_angle(fighter.aim) * Rules.RADIUS * 1.6, color, 8.0)
	draw_circle(at, Rules.RADIUS, color)
	var label := "%s %s" % [fighter.name, "•".repeat(fighter.health)]
	draw_string(
		ThemeDB.fallback_font, at - Vector2(100, 40), label, HORIZONTAL_ALIGNMENT_CENTER, 200
	)


func _color(id: String) -> Color:
	return Color.CYAN if id == _own_id else Color.from_hsv(id.hash() % 120 / 360.0, 0.7, 1.0)
