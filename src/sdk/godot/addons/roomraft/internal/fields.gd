extends RefCounted
# Games write `player_data` where the protocol has `playerData`. The game's own data keeps its keys.

const _Json := preload("json.gd")


# Also a copy: a retry must send what the game has passed, whatever it has changed since.
static func to_protocol(fields: Dictionary) -> Dictionary:
	var renamed := {}
	for key: String in fields:
		renamed[key.to_camel_case()] = _Json.plain(fields[key])
	return renamed


static func from_protocol(fields: Dictionary) -> Dictionary:
	var renamed := {}
	for key: String in fields:
		renamed[key.to_snake_case()] = fields[key]
	return renamed


# Names an unknown option, or is empty. A misspelled `private` would give a public room.
static func problem_of(options: Dictionary, known: Array) -> String:
	for key: String in options:
		if key.to_camel_case() not in known:
			var names := ", ".join(
				known.map(func(name: String) -> String: return name.to_snake_case())
			)
			return 'there is no option "%s", only %s' % [key, names]
	return ""
