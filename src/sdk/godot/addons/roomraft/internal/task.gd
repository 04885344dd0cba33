extends RefCounted
# Work that goes on over many frames. Tasks are polled and do not await, so none outlives its owner.

# The caller has its answer. A seat or a list goes on after that.
signal settled
signal finished

var value: Variant
var error: RoomraftError
var is_settled := false
var is_finished := false


func poll() -> void:
	pass


# Ends the task as its caller asks.
func stop() -> void:
	finish(RoomraftError.new("CANCELLED", "the call was cancelled"))


func settle() -> void:
	if not is_settled:
		is_settled = true
		settled.emit()


func finish(cause: RoomraftError) -> void:
	if is_finished:
		return
	is_finished = true
	error = cause
	_release()
	settle()
	finished.emit()


func _release() -> void:
	pass
