class_name RoomraftResult
extends RefCounted
## The outcome of a request: a [member value], or an [member error].

## The answer, if there is no [member error].
var value: Variant
## Why the request has failed, or [code]null[/code].
var error: RoomraftError


func _init(result_value: Variant = null, result_error: RoomraftError = null) -> void:
	value = result_value
	error = result_error
