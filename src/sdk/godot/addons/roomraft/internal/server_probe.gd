extends RefCounted
# Asks another server whether it takes players, while the player's own has no lease.

const _Context := preload("context.gd")
const _Link := preload("link.gd")
const _Task := preload("task.gd")

var link: _Link

var _call: _Task


func _init(context: _Context, own_url: String) -> void:
	var others := context.book.ordered()
	others.erase(own_url)
	# Behind one address, a new connection may reach another server.
	var url := others[0] if others else own_url
	# So the next probe takes another address, unless this one succeeds.
	context.book.on_failed(url)
	link = _Link.new(context, url)


# Returns whether the server has just said that it takes players.
func poll() -> bool:
	link.poll()
	if link.error:
		return false
	if _call == null and link.has_opened:
		_call = link.request("CheckServer", {})
	if _call == null or not _call.is_finished:
		return false
	link.close()
	return _call.error == null and _call.value is Dictionary and _call.value.get("ready") == true
