extends "suite.gd"
# The example, and the code of the manual, which the test in Rust has put into `res://guide`.

const Rules := preload("res://shooter/rules.gd")


func test_the_shooters_step_is_the_servers() -> void:
	expect(RoomraftPrediction.check(read_json(arguments[0]), Rules.read, Rules.step), "")


func test_the_shooter_is_not_thrown_back_by_a_kill_or_a_drain() -> void:
	var without_bots := await new_client().join_or_create("shooter", {"options": {"bots": 0}})
	var game: Node = load("res://shooter/shooter.tscn").instantiate()
	add_child(game)
	await until(func() -> bool: return game.me != null)
	await without_bots.leave()
	get_tree().process_frame.connect(_run_to_and_fro)
	var moves := recorded(game.room.own_changed)
	for action: String in ["kill", "drain", ""]:
		moves.clear()
		await until(func() -> bool: return moves.size() > 30)
		if action:
			await lose_server(action, game.room)
	expect(game.me.corrected_by, 0.0)


func test_the_guides_first_script_waves() -> void:
	var messages := messages_of(await new_client().join_or_create("relay"))
	add_child(load("res://guide/0.gd").new())
	await until(func() -> bool: return not messages.is_empty())
	expect([messages[0][0], messages[0][1].data], ["wave", {"hand": "left"}])


func test_the_guides_runner_moves() -> void:
	var room := await new_client().join_or_create("race")
	var runner: Node2D = load("res://guide/1.gd").new()
	add_child(runner)
	runner.play(room)
	Input.action_press("ui_right")
	await until(func() -> bool: return runner.others.value().get(room.player_id, {"x": 0}).x > 50)
	Input.action_release("ui_right")
	expect([runner.position.x > 50, runner.me.corrected_by], [true, 0.0])


func _run_to_and_fro() -> void:
	var is_left := Time.get_ticks_msec() % 1_000 < 500
	Input.action_press("ui_left" if is_left else "ui_right")
	Input.action_release("ui_right" if is_left else "ui_left")
