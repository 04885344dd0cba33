extends RefCounted
# Knows which reliable messages a seat has had: the room repeats them after each return.

# The highest number of each run. Each start of the room is another run.
var _highest := {}


# Returns whether the game has yet to get the message with these fields.
func add(message: Dictionary) -> bool:
	if "run" not in message:
		return true
	if message.n <= _highest.get(message.run, 0):
		return false
	_highest[message.run] = message.n
	return true
