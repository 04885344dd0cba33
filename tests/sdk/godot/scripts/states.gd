extends "suite.gd"
# Reads the compact messages of tests/sdk/states.rs. The argument is their file.

const Compact := preload("res://addons/roomraft/internal/compact.gd")


func test_each_state_is_the_servers_and_stays_so() -> void:
	_replay("message")
	_replay("shifted")
	var state: Variant = null
	var motion := []
	for update: Dictionary in read_json(arguments[0]).motions:
		var reader := Compact.new(Marshalls.base64_to_raw(update.message))
		state = reader.read(state, motion)
		var whole: Variant = Compact.new(Marshalls.base64_to_raw(update.whole)).read(null)
		expect([reader.is_broken, var_to_bytes(state) == var_to_bytes(whole)], [false, true])


func _replay(field: String) -> void:
	var updates: Array = read_json(arguments[0]).states
	var states := [null]
	for update: Dictionary in updates:
		var reader := Compact.new(Marshalls.base64_to_raw(update[field]))
		states.append(reader.read(states[-1]))
		expect(reader.is_broken, false)
	for index: int in updates.size():
		# Godot reads the last bit of some numbers in JSON wrongly.
		expect(
			RoomraftPrediction._difference(states[index + 1], updates[index].state, 1e-6, ""), ""
		)
		expect(_shape(states[index + 1]), _shape(updates[index].state))
	expect(is_same(states[-1].board, states[-2].board), true)
	expect([states[-1].is_read_only(), states[-1].players.is_read_only()], [true, true])


func test_damaged_messages_raise_no_script_error() -> void:
	var random := RandomNumberGenerator.new()
	random.seed = 1
	var state: Variant = null
	for update: Dictionary in read_json(arguments[0]).states:
		var bytes := Marshalls.base64_to_raw(update.message)
		var cut := Compact.new(bytes.slice(0, random.randi_range(4, bytes.size() - 1)))
		cut.read(state)
		expect(cut.is_broken, true)
		Compact.new(bytes).read([[], {}, 7][random.randi() % 3])
		state = Compact.new(bytes).read(state)


# Tells a missing field from null.
func _shape(value: Variant) -> Variant:
	if value is Array:
		return value.map(_shape)
	var shape := {}
	for key: String in value if value is Dictionary else {}:
		shape[key] = _shape(value[key])
	return shape
