class_name RoomraftError
extends RefCounted
## Why a call has failed, or why a room has lost its connection or its seat.

## The protocol's code, such as [code]NOT_FOUND[/code] or [code]UNAUTHORIZED[/code], or one of the
## client's: [code]CONNECTION_CLOSED[/code], [code]REMOVED[/code] or [code]CANCELLED[/code].
var code: String
## A text for developers. It may change between releases.
var message: String
## More detail, or empty: [code]full[/code], [code]locked[/code] or [code]unknown[/code] for a room;
## [code]full[/code], [code]replaced[/code], [code]party[/code], [code]room[/code] or
## [code]unfilled[/code] for a match; [code]replaced[/code] for a seat that another device has.
var reason: String


func _init(error_code := "", error_message := "", error_reason := "") -> void:
	code = error_code
	message = error_message
	reason = error_reason


## Whether a later attempt may succeed. Wait before it: a call can fail at once, and a loop of such
## calls blocks the game. A request that failed with [code]TIMEOUT[/code] may have been handled.
func is_temporary() -> bool:
	return code in ["UNAVAILABLE", "RATE_LIMITED", "TIMEOUT", "CONNECTION_CLOSED"]


func _to_string() -> String:
	return "%s: %s" % [code, message]
