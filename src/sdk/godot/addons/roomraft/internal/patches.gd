extends RefCounted
# Applies the state messages that are JSON. The results are read-only, like compact states.


static func apply(old: Variant, message: Dictionary) -> Variant:
	if message.get("whole"):
		return _frozen(message.get("data"))
	var value: Variant = _merged(old, message.get("data"), message.get("patch", false))
	for path: Array in message.get("nulls", []):
		value = _with_null(value, path)
	return _frozen(value)


# A merge patch (RFC 7396). Unless it is deep, each field is replaced as a whole.
static func _merged(old: Variant, patch: Variant, is_deep: bool) -> Variant:
	if not patch is Dictionary:
		return patch
	var object := _copy(old)
	for key: String in patch:
		if patch[key] == null:
			object.erase(key)
		else:
			object[key] = _merged(object.get(key), patch[key], true) if is_deep else patch[key]
	return object


static func _with_null(old: Variant, path: Array) -> Variant:
	if path.is_empty():
		return null
	var object := _copy(old)
	object[path[0]] = _with_null(object.get(path[0]), path.slice(1))
	return object


static func _copy(old: Variant) -> Dictionary:
	return (old as Dictionary).duplicate() if old is Dictionary else {}


static func _frozen(value: Variant) -> Variant:
	if value is Array and not (value as Array).is_read_only():
		(value as Array).make_read_only()
		for item: Variant in value:
			_frozen(item)
	elif value is Dictionary and not (value as Dictionary).is_read_only():
		(value as Dictionary).make_read_only()
		for key: String in value:
			_frozen(value[key])
	return value
