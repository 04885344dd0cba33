extends RefCounted
# Reads one message with a state, or with its changes. The protocol describes the bytes.
#
# Patches name the fields of an object by their places. So states are read-only, and a patch copies
# what it changes.

const _MotionCodes := preload("motion_codes.gd")

const OWN_TYPE := 2
const MOTION_TYPE := 4
const TICK_TYPE := 8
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
var _codes: _MotionCodes


func _init(bytes: PackedByteArray) -> void:
	_bytes = bytes
	_size = bytes.size()


static func is_state(bytes: PackedByteArray) -> bool:
	return bytes.size() >= 4 and bytes.slice(0, 3) == "$rf".to_ascii_buffer()


static func is_own(bytes: PackedByteArray) -> bool:
	return bytes[3] & OWN_TYPE != 0


static func is_whole(bytes: PackedByteArray) -> bool:
	return bytes[3] % 2 == 0


static func is_tick(bytes: PackedByteArray) -> bool:
	return is_state(bytes) and bytes[3] == TICK_TYPE


func read_tick() -> Array:
	var numbers := []
	while _at < _size and not is_broken:
		numbers.append(_varint())
	return numbers


# Updates `motion`, which has an entry for each child up to the last that the last patch has
# changed: null, `[kind, change]` for a number, or the same list for a list or an object.
func read(old: Variant, motion := []) -> Variant:
	var has_codes := _bytes[3] & MOTION_TYPE != 0
	if not has_codes:
		motion.clear()
	if is_whole(_bytes):
		return _value()
	if has_codes:
		var pace: int = _number(0)
		_codes = _MotionCodes.new(_bytes.slice(_skip(), _at), pace)
	var has_steps := not has_codes or _at < _size
	if has_steps:
		_step_at = _skip()
	var value: Variant = _patched(old, motion) if has_steps else _moved(old, motion)
	is_broken = is_broken or (has_codes and _codes.is_broken)
	return value


# Skips bytes that follow their length, and returns where they begin.
func _skip() -> int:
	var length := _varint()
	_at += length
	return _at - length


func _patched(old: Variant, motion: Array) -> Variant:
	var has_keys := old is Dictionary
	if not (has_keys or old is Array):
		is_broken = true
		return null
	var keys: Array = (old as Dictionary).keys() if has_keys else []
	var values: Array = (old as Dictionary).values() if has_keys else (old as Array).duplicate()
	var place := _change(values, keys, has_keys, motion)
	if place < motion.size():
		_advance(values, motion, place, motion.size())
	while not motion.is_empty() and motion[-1] == null:
		motion.pop_back()
	if has_keys:
		return _object(keys, values)
	values.make_read_only()
	return values


# Applies the codes of a list or object without steps. It stays the same if all has stopped.
func _moved(old: Variant, motion: Array) -> Variant:
	var has_keys := old is Dictionary
	if not (has_keys or old is Array):
		is_broken = true
		return null
	var values: Array = (old as Dictionary).values() if has_keys else (old as Array).duplicate()
	_advance(values, motion, 0, motion.size())
	if motion.count(null) == motion.size():
		motion.clear()
		return old
	if not has_keys:
		values.make_read_only()
		return values
	var object := (old as Dictionary).duplicate()
	var keys := object.keys()
	for place: int in mini(motion.size(), keys.size()):
		if motion[place] != null:
			object[keys[place]] = values[place]
	object.make_read_only()
	return object


# Returns the place after the last step.
func _change(values: Array, keys: Array, has_keys: bool, motion: Array) -> int:
	var place := 0
	var last_into := 0
	var step := _next_step()
	while step & 7 != END:
		var operation := step & 7
		var packed := 1 << 3
		if operation == NUMBERS or operation == REMOVE or operation == AGAIN:
			packed = _bytes[_step_at] if _has(_step_at + 1) else 0
			_step_at += 1
		if _codes and step >> 3:
			_advance(values, motion, place, mini(place + (step >> 3), motion.size()))
		place += step >> 3
		var end := place if operation == ADD else place + (packed >> 3)
		if is_broken or end > values.size() or operation > AGAIN:
			is_broken = true
			return motion.size()
		if motion.size() < end:
			motion.resize(end)
		for _index: int in packed >> 3:
			match operation:
				NUMBERS:
					var number: Variant = _number(packed & 7)
					motion[place] = [packed & 7, _change_of(values[place], number)]
					values[place] = number
				SET:
					values[place] = _value()
					motion[place] = null
				INTO, AGAIN:
					var after := _step_at
					last_into = after if operation == INTO else last_into
					_step_at = last_into
					var inner: Array = motion[place] if motion[place] else []
					values[place] = _patched(values[place], inner)
					motion[place] = _unless_empty(inner)
					_step_at = after if operation == AGAIN else _step_at
				ADD:
					if has_keys:
						keys.insert(place, _key())
					values.insert(place, _value())
					motion.insert(place, null)
				REMOVE:
					if has_keys:
						keys.remove_at(place)
					values.remove_at(place)
					motion.remove_at(place)
					place -= 1
			place += 1
		step = _next_step()
	return place


# Applies the codes of the children that the steps skip.
func _advance(values: Array, motion: Array, start: int, end: int) -> void:
	for place: int in range(start, mini(end, values.size())):
		if motion[place] == null:
			continue
		var moving: Array = motion[place]
		var old: Variant = values[place]
		if not (old is float or old is int):
			values[place] = _moved(old, moving)
			motion[place] = _unless_empty(moving)
			continue
		var number: Variant = _codes.next(old, moving[0], moving[1])
		if number == null:
			motion[place] = null
		else:
			var change: float = float(number) - old
			moving[1] = change if is_finite(change) else 0.0
			values[place] = number


func _unless_empty(motion: Array) -> Variant:
	if motion.is_empty():
		return null
	return motion


func _change_of(old: Variant, number: float) -> float:
	return number - old if (old is float or old is int) and is_finite(number - old) else 0.0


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
