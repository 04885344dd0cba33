extends "suite.gd"
# Godot exits with 0 after each of these.


func test_a_script_error() -> void:
	var nothing: Variant = null
	nothing.call("anything")


func test_an_untyped_declaration() -> void:
	var script := GDScript.new()
	script.source_code = "var untyped = 1"
	script.reload()
