// Mixes angles and quaternions, the short way round.

/** How far the length of a quaternion may be from 1. It allows for rounding to hundredths. */
const LENGTH_ERROR_MAX = 0.02
/** The same for one that was not rounded, but computed in 32 bits. */
const FLOAT_ERROR_MAX = 1e-6

/** @param {number} base @param {number} other @param {number} part @param {number} turn The size of a full turn. */
export function blendAngle(base, other, part, turn) {
  return base + (other - base - Math.round((other - base) / turn) * turn) * part
}

/**
 * The keys of the four components, if both objects or arrays are unit quaternions.
 * @param {any} one @param {any} other
 */
export function quaternionKeys(one, other) {
  if (Array.isArray(one) ? one.length !== 4 : !("w" in one && "x" in one && "y" in one && "z" in one)) return undefined
  const keys = Object.keys(one).filter((key) => typeof one[key] === "number" && typeof other[key] === "number")
  return keys.length === 4 && Math.max(lengthError(one, keys), lengthError(other, keys)) <= LENGTH_ERROR_MAX ? keys : undefined
}

/** @param {object} value */
export function isRoundedQuaternion(value) {
  const keys = quaternionKeys(value, value)
  return keys !== undefined && lengthError(value, keys) > FLOAT_ERROR_MAX
}

/** @param {any} base @param {any} other @param {number} part @param {string[]} keys */
export function blendQuaternion(base, other, part, keys) {
  // A quaternion and its negative are the same rotation.
  const sign = dot(base, other, keys) < 0 ? -1 : 1
  const mixed = Object.assign(Array.isArray(base) ? [] : {}, base)
  for (const key of keys) mixed[key] += (sign * other[key] - base[key]) * part
  const length = Math.sqrt(dot(mixed, mixed, keys))
  for (const key of keys) mixed[key] /= length
  return mixed
}

/** @param {any} value @param {string[]} keys */
function lengthError(value, keys) {
  return Math.abs(Math.sqrt(dot(value, value, keys)) - 1)
}

/** @param {any} one @param {any} other @param {string[]} keys */
function dot(one, other, keys) {
  return keys.reduce((sum, key) => sum + one[key] * other[key], 0)
}
