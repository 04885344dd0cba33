extends RefCounted
# All that the client takes from the engine. Tests replace it.

const _Socket := preload("socket.gd")

# Not the global generator, which the game may have seeded.
var _random := RandomNumberGenerator.new()


func now_ms() -> float:
	return Time.get_ticks_usec() / 1000.0


func date_ms() -> float:
	return Time.get_unix_time_from_system() * 1000.0


func random() -> float:
	return _random.randf()


func new_socket() -> _Socket:
	return _Socket.new()


func warn(text: String) -> void:
	push_warning("roomraft: " + text)
