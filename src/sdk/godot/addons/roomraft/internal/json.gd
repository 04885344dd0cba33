extends RefCounted
# JSON as the server writes and reads it. Godot's own has only floats, and writes some values in a
# form that is not JSON.

# Up to here, a float holds every integer.
const EXACT_MAX := 9_007_199_254_740_992.0
const FIELDS := {
	TYPE_VECTOR2: "xy",
	TYPE_VECTOR2I: "xy",
	TYPE_VECTOR3: "xyz",
	TYPE_VECTOR3I: "xyz",
	TYPE_VECTOR4: "xyzw",
	TYPE_VECTOR4I: "xyzw",
	TYPE_QUATERNION: "xyzw",
	TYPE_COLOR: "rgba",
}


static func stringify(value: Variant) -> String:
	var text := JSON.stringify(plain(value), "", false, true)
	if "\\v" in text:
		text = _replace_escape(text, "\\v", "\\u000b")
	if text.strip_escapes().length() < text.length():
		for code: int in range(1, 32):
			text = text.replace(char(code), "\\u%04x" % code)
	return text


static func parse(text: String) -> Variant:
	if "\\u0000" in text:
		# A String cannot hold it.
		text = _replace_escape(text, "\\u0000", "\\ufffd")
	var json := JSON.new()
	return plain(json.data) if json.parse(text) == OK else null


# A copy that has only JSON's types, and an int for each whole number.
static func plain(value: Variant) -> Variant:
	var type := typeof(value)
	if type == TYPE_FLOAT:
		return _number(value)
	if type <= TYPE_STRING:
		return value
	if type == TYPE_DICTIONARY or type in FIELDS:
		var object := {}
		for key: Variant in value if type == TYPE_DICTIONARY else FIELDS[type]:
			object[key if key is String else str(plain(key))] = plain(value[key])
		return object
	if type >= TYPE_ARRAY:
		var list := []
		for item: Variant in value:
			list.append(plain(item))
		return list
	if type == TYPE_STRING_NAME or type == TYPE_NODE_PATH:
		return str(value)
	push_error("roomraft: a value of the type %s has no JSON form" % type_string(type))
	return null


static func _number(value: float) -> Variant:
	if not is_finite(value):
		return null
	if value == floorf(value) and absf(value) < EXACT_MAX:
		return int(value)
	return value


static func _replace_escape(text: String, escape: String, replacement: String) -> String:
	var parts := text.split("\\\\")
	for index: int in parts.size():
		parts[index] = parts[index].replace(escape, replacement)
	return "\\\\".join(parts)
