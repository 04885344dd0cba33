extends RefCounted
# Reads one message with a state, or with its changes. The protocol describes the bytes.
#
# Patches name the fields of an object by their places. So states are read-only, and a patch copies
# what it changes.

const END := 0
const SET := 1
const INTO := 2
const NUMBERS := 3
const REMOVE := 4
const ADD := 5
const AGAIN := 6
const REPLACEMENT := "\ufffd"

# Whether the message is cut short, or does not fit the state.
var is_broken := false

var _bytes: PackedByteArray
var _size: int
# Where the next value begins.
var _at := 4
var _step_at := 0
var _names: Array[String] = []


func _init(bytes: PackedByteArray) -> void:
	_bytes = bytes
	_size = bytes.size()


static func is_state(bytes: PackedByteArray) -> bool:
	return bytes.size() >= 4 and bytes.slice(0, 3) == "$rf".to_ascii_buffer()


static func is_own(bytes: PackedByteArray) -> bool:
	return bytes[3] > 1


static func is_whole(bytes: PackedByteArray) -> bool:
	return bytes[3] % 2 == 0


func read(old: Variant) -> Variant:
	if is_whole(_bytes):
		return _value()
	var length := _varint()
	_step_at = _at
	_at += length
	return _patched(old)


func _patched(old: Variant) -> Variant:
	if old is Array:
		var items := (old as Array).duplicate()
		_change(items, [], false)
		items.make_read_only()
		return items
	if not old is Dictionary:
		is_broken = true
		return null
	var keys := (old as Dictionary).keys()
	var values := (old as Dictionary).values()
	_change(values, keys, true)
	return _object(keys, values)


func _change(values: Array, keys: Array, has_keys: bool) -> void:
	var place := 0
	var last_into := 0
	var step := _next_step()
	while step & 7 != END:
		var operation := step & 7
		var packed := 1 << 3
		if operation == NUMBERS or operation == REMOVE or operation == AGAIN:
			packed = _bytes[_step_at] if _has(_step_at + 1) else 0
			_step_at += 1
		place += step >> 3
		var end := place if operation == ADD else place + (packed >> 3)
		if is_broken or end > values.size() or operation > AGAIN:
			is_broken = true
			return
		for _index: int in packed >> 3:
			match operation:
				NUMBERS:
					values[place] = _number(packed & 7)
				SET:
					values[place] = _value()
				INTO:
					last_into = _step_at
					values[place] = _patched(values[place])
				AGAIN:
					var after := _step_at
					_step_at = last_into
					values[place] = _patched(values[place])
					_step_at = after
				ADD:
					if has_keys:
						keys.insert(place, _key())
					values.insert(place, _value())
				REMOVE:
					if has_keys:
						keys.remove_at(place)
					values.remove_at(place)
					place -= 1
			place += 1
		step = _next_step()


func _next_step() -> int:
	var value_at := _at
	_at = _step_at
	var step := _varint()
	_step_at = _at
	_at = value_at
	return step


func _value() -> Variant:
	var kind := _varint()
	if kind < 5:
		return _number(kind)
	if kind < 8:
		return [null, false, true][kind - 5]
	var count := _varint()
	if kind == 8:
		return _text(count)
	var keys := []
	var values := []
	for _index: int in count if _has(_at + count) else 0:
		if kind == 10:
			keys.append(_key())
		values.append(_value())
	if kind == 10:
		return _object(keys, values)
	values.make_read_only()
	return values


func _object(keys: Array, values: Array) -> Dictionary:
	var object := {}
	for place: int in keys.size():
		var key: String = keys[place]
		# Two keys can be equal once a zero is replaced, and each must keep its place.
		while key in object:
			key += REPLACEMENT
		object[key] = values[place]
	object.make_read_only()
	return object


func _key() -> String:
	var number := _varint()
	if number % 2 == 0:
		return _text(number >> 1)
	if number >> 1 == _names.size():
		_names.append(_text(_varint()))
	is_broken = is_broken or number >> 1 >= _names.size()
	return "" if is_broken else _names[number >> 1]


# Godot's decoder stops at a zero, and drops a leading byte order mark.
func _text(length: int) -> String:
	var bytes := _bytes.slice(_at, _at + length)
	_at += length
	if length == 0 or not _has(_at):
		return ""
	if bytes[0] != 0xef and not bytes.has(0):
		return bytes.get_string_from_utf8()
	var guarded := " ".to_utf8_buffer()
	for byte: int in bytes:
		guarded.append_array(PackedByteArray([byte]) if byte else REPLACEMENT.to_utf8_buffer())
	return guarded.get_string_from_utf8().substr(1)


func _number(kind: int) -> Variant:
	if kind == 1:
		_at += 4
		return _bytes.decode_float(_at - 4) if _has(_at) else 0.0
	if kind == 2:
		_at += 8
		return _bytes.decode_double(_at - 8) if _has(_at) else 0.0
	var folded := _varint()
	var number := (folded >> 1) ^ -(folded & 1)
	if kind == 0:
		return number
	return number / (10.0 if kind == 3 else 100.0)


func _varint() -> int:
	var number := 0
	var shift := 0
	var byte := 128
	while byte > 127:
		if _at >= _size or shift > 49:
			is_broken = true
			return 0
		byte = _bytes[_at]
		_at += 1
		number |= (byte & 127) << shift
		shift += 7
	return number


func _has(end: int) -> bool:
	is_broken = is_broken or end > _size
	return not is_broken
