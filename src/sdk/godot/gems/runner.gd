extends Polygon2D
# Its name is the id of the peer that moves it. The host keeps its score.

const SPEED := 300.0

var score := 0


func _enter_tree() -> void:
	$Synchronizer.set_multiplayer_authority(name.to_int())
	color = Color.from_hsv(name.to_int() % 360 / 360.0, 0.6, 1.0)


func _process(delta: float) -> void:
	if $Synchronizer.is_multiplayer_authority():
		position += Input.get_vector("ui_left", "ui_right", "ui_up", "ui_down") * SPEED * delta


@rpc("authority", "call_local", "reliable")
func set_score(value: int) -> void:
	score = value
	$Score.text = str(score)
