extends Node
# The base of each file of tests. A test fails by printing an error.

const DEADLINE_MS := 60_000

var arguments: PackedStringArray


func expect(actual: Variant, expected: Variant) -> void:
	# In arrays, values of different types are unequal rather than an error.
	if [actual] != [expected]:
		fail("expected %s, found %s" % [var_to_str(expected), var_to_str(actual)])


func expect_error(error: RoomraftError, code: String, part_of_message: String) -> void:
	if error == null or error.code != code or part_of_message not in error.message:
		fail('expected %s with "%s", found %s' % [code, part_of_message, error])


func fail(message: String) -> void:
	push_error("%s: %s" % [name, message.left(2_000)])


func until(holds: Callable) -> void:
	var deadline := Time.get_ticks_msec() + DEADLINE_MS
	while not holds.call():
		if Time.get_ticks_msec() > deadline:
			fail("waited in vain")
			return
		await get_tree().process_frame


# Collects what a signal with one argument emits.
func recorded(source: Signal) -> Array:
	var values := []
	source.connect(func(value: Variant) -> void: values.append(value))
	return values


# Collects a room's messages as `[type, data]`.
func messages_of(room: RoomraftRoom) -> Array:
	var messages := []
	room.message_received.connect(
		func(type: String, data: Variant) -> void: messages.append([type, data])
	)
	return messages


# Calls a coroutine without waiting for it. The array gets its result.
func started(coroutine: Callable) -> Array:
	var results := []
	(func() -> void: results.append(await coroutine.call())).call()
	return results


# A client of the server that is the first argument.
func new_client() -> RoomraftClient:
	var client := RoomraftClient.new()
	client.addresses = arguments.slice(0, 1)
	client.timeout = DEADLINE_MS / 1000.0
	add_child(client)
	return client


# Has the test in Rust kill or drain a room's server, and waits until the player is back.
func lose_server(action: String, room: RoomraftRoom) -> void:
	var statuses := recorded(room.status_changed)
	print("order %s %s %s" % [action, room.address.get_slice("/", 2), room.id])
	await until(func() -> bool: return statuses.size() > 1)
	expect(room.error, null)


func read_json(path: String) -> Variant:
	var text := FileAccess.get_file_as_string(path)
	return preload("res://addons/roomraft/internal/json.gd").parse(text)
