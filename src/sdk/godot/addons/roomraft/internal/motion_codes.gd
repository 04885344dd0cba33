extends RefCounted
# Reads the codes of a patch that predicts numbers. The protocol describes them.

const EVEN_PACE := 240.0
const STOP := -1

# Whether the codes have ended too early.
var is_broken := false

var _bytes: PackedByteArray
var _end: int
var _pace: float
var _bit := 0
var _length := 0
var _scratch := PackedByteArray([0, 0, 0, 0, 0, 0, 0, 0])


func _init(bytes: PackedByteArray, pace_above_even: int) -> void:
	_end = bytes.size() * 8
	# A word can then be read from any of them.
	_bytes = bytes + _scratch + _scratch + _scratch
	_pace = pace_above_even + EVEN_PACE


# Returns the next value of a number, or null if it has stopped.
func next(value: float, kind: int, change: float) -> Variant:
	if _bit >= _end:
		is_broken = true
		return null
	var word := _bytes.decode_u32(_bit >> 3) >> (_bit & 7)
	var zeros := 0
	while zeros < 8 and not word >> zeros & 1:
		zeros += 1
	var folded := (1 << zeros) + (word >> (zeros + 1) & ((1 << zeros) - 1)) - 1
	var length := _length + ((folded >> 1) ^ -(folded & 1))
	_bit += 2 * zeros + 1
	if length <= STOP or length > 64:
		is_broken = is_broken or length != STOP
		return null
	_length = length
	var miss := _miss(length) if length else 0
	var predicted := value + change * _pace / EVEN_PACE
	if kind == 1:
		_scratch.encode_float(0, predicted)
		_scratch.encode_u32(0, (_scratch.decode_u32(0) + miss) & 0xffffffff)
		return _scratch.decode_float(0)
	if kind == 2:
		_scratch.encode_double(0, predicted)
		_scratch.encode_s64(0, _scratch.decode_s64(0) + miss)
		return _scratch.decode_double(0)
	if kind == 0:
		return floori(predicted + 0.5) + miss
	var units := 10.0 if kind == 3 else 100.0
	return (floori(predicted * units + 0.5) + miss) / units


func _miss(length: int) -> int:
	var is_negative := _bytes[_bit >> 3] >> (_bit & 7) & 1
	var size := 1 << (length - 1)
	# Godot shifts no negative number, so no word may reach the sign.
	for read: int in range(0, length - 1, 24):
		var at := _bit + 1 + read
		var mask := (1 << mini(length - 1 - read, 24)) - 1
		size |= (_bytes.decode_u32(at >> 3) >> (at & 7) & mask) << read
	_bit += length
	return -size if is_negative else size
