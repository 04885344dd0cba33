extends RefCounted
# The patterns of tests/sdk/scenarios/README.md.


static func matches(pattern: Variant, value: Variant) -> bool:
	if pattern == null or value == null:
		return pattern == null and value == null
	if pattern is String:
		if pattern.begins_with("~"):
			return pattern.substr(1) in str(value)
		return [pattern] == [value.get("name") if value is Dictionary else value]
	if pattern is Array:
		var is_matched := func(index: int) -> bool: return matches(pattern[index], value[index])
		return value is Array and len(value) == len(pattern) and range(len(value)).all(is_matched)
	return _matches_object(pattern, value) if pattern is Dictionary else [pattern] == [value]


static func _matches_object(pattern: Dictionary, value: Variant) -> bool:
	if "exactly" in pattern:
		return [pattern.exactly] == [value]
	if "min" in pattern or "max" in pattern:
		var size: float = len(value) if value is Array else value
		return size >= pattern.get("min", 0) and size <= pattern.get("max", INF)
	var is_matched := func(key: String) -> bool: return matches(pattern[key], value.get(key))
	return value is Dictionary and pattern.keys().all(is_matched)
