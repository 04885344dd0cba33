extends RefCounted
# Knows which messages a seat has had: reliable ones by their ids, and live ones by their count.

# The highest number of each run. Each start of the room is another run.
var _highest := {}
var _binary := 0
var _plain := 0
var _has_caught_up := false


# Returns whether the game has yet to get the message with these fields.
func add(message: Dictionary) -> bool:
	if "run" not in message:
		if not str(message.type).begins_with("$"):
			_plain += 1
		return true
	if message.n <= _highest.get(message.run, 0):
		return false
	_highest[message.run] = message.n
	return true


func add_binary() -> void:
	_binary += 1


# Takes the id and the counts of a `$recent`. Returns whether the game has missed messages. A
# spectator's first one says where it begins.
func catch_up(recent: Dictionary, is_spectator: bool) -> bool:
	var counts := [_binary, _plain]
	_binary = recent.get("binary", _binary)
	_plain = recent.get("plain", _plain)
	var has_gap := ("dropped" in recent and add(recent.dropped)) or counts != [_binary, _plain]
	var is_beginning := is_spectator and not _has_caught_up
	_has_caught_up = true
	return has_gap and not is_beginning
