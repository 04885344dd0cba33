extends SceneTree
# Runs `FILE` or `FILE.test_name`, the first argument after `--`. The others go to the tests.

const Suite := preload("suite.gd")


func _initialize() -> void:
	await process_frame
	var arguments := OS.get_cmdline_user_args()
	var target := arguments[0].split(".")
	var script: GDScript = load("res://tests/%s.gd" % target[0])
	var count := 0
	for method: Dictionary in script.get_script_method_list():
		var test: String = method.name
		if test.begins_with("test_") and (target.size() == 1 or test in target):
			var suite: Suite = script.new()
			suite.name = test
			suite.arguments = arguments.slice(1)
			root.add_child(suite)
			await suite.call(test)
			suite.free()
			count += 1
	print("finished" if count else "there is no such test")
	quit()
