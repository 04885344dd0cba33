extends RefCounted
# Mixes angles and quaternions, the short way round.

# How far the length of a quaternion may be from 1. It allows for rounding to hundredths.
const LENGTH_ERROR_MAX := 0.02


static func blend_angle(base: float, other: float, part: float, turn: float) -> float:
	return base + (other - base - floorf((other - base) / turn + 0.5) * turn) * part


# The keys of the components, if both dictionaries or arrays of four are unit quaternions.
static func quaternion_keys(one: Variant, other: Variant) -> Array:
	var keys := [0, 1, 2, 3] if one is Array else ["x", "y", "z", "w"]
	for value: Variant in [one, other]:
		for key: Variant in keys:
			if (
				(value is Dictionary and key not in value)
				or not (value[key] is float or value[key] is int)
			):
				return []
		if absf(sqrt(_dot(value, value, keys)) - 1.0) > LENGTH_ERROR_MAX:
			return []
	return keys


static func blend_quaternion(base: Variant, other: Variant, part: float, keys: Array) -> Variant:
	# A quaternion and its negative are the same rotation.
	var direction := -1.0 if _dot(base, other, keys) < 0.0 else 1.0
	var mixed: Variant = base.duplicate()
	for key: Variant in keys:
		mixed[key] = lerpf(base[key], direction * other[key], part)
	var length := sqrt(_dot(mixed, mixed, keys))
	for key: Variant in keys:
		mixed[key] /= length
	return mixed


static func _dot(one: Variant, other: Variant, keys: Array) -> float:
	var sum := 0.0
	for key: Variant in keys:
		sum += one[key] * other[key]
	return sum
