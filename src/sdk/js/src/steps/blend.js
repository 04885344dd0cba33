// Mixes two JSON values. Only positions are mixed: a score, an id or an angle between two others would be wrong.

/** @typedef {{ smooth?: string[], jump?: number }} Smoothing */

const POSITIONS = ["x", "y", "z"]
const JUMP = 100

/** @template T @param {T} value @returns {T} */
export function copy(value) {
  return value === undefined ? value : JSON.parse(JSON.stringify(value))
}

/**
 * `base` with its positions moved by `part` towards those of `other`.
 * @param {any} base @param {any} other @param {number} part @param {Smoothing} smoothing
 * @param {boolean} [isPosition] Whether the name of this field is among the smooth ones.
 * @returns {any}
 */
export function blend(base, other, part, smoothing, isPosition = false) {
  if (typeof base === "number" && typeof other === "number") return isPosition ? base + (other - base) * part : base
  if (!isAlike(base, other) || gap(base, other, smoothing, isPosition, false) > (smoothing.jump ?? JUMP)) return base
  /** @param {any} value @param {string | number} key */
  const mix = (value, key) => blend(value, other[key], part, smoothing, isSmooth(key, smoothing, isPosition))
  if (Array.isArray(base)) return base.map(mix)
  return Object.fromEntries(Object.entries(base).map(([key, value]) => [key, mix(value, key)]))
}

/**
 * The distance between the positions in two values.
 * @param {any} one @param {any} other @param {Smoothing} smoothing @param {boolean} [isPosition]
 * @param {boolean} [isDeep] Whether the objects and arrays inside them count.
 * @returns {number}
 */
export function gap(one, other, smoothing, isPosition = false, isDeep = true) {
  if (typeof one === "number" && typeof other === "number") return isPosition ? Math.abs(one - other) : 0
  if (!isAlike(one, other)) return 0
  let sum = 0
  for (const key of Object.keys(one)) {
    if (!isDeep && typeof one[key] !== "number") continue
    sum += gap(one[key], other[key], smoothing, isSmooth(Array.isArray(one) ? 0 : key, smoothing, isPosition)) ** 2
  }
  return Math.sqrt(sum)
}

/**
 * The items of an array go by the array's name.
 * @param {string | number} key @param {Smoothing} smoothing @param {boolean} isParentSmooth
 */
function isSmooth(key, { smooth = POSITIONS }, isParentSmooth) {
  return typeof key === "number" ? isParentSmooth : smooth.includes(key)
}

/**
 * Indexes mean nothing once an array has changed its length.
 * @param {any} one @param {any} other
 */
function isAlike(one, other) {
  if (!one || !other || typeof one !== "object" || typeof other !== "object") return false
  return Array.isArray(one) ? Array.isArray(other) && one.length === other.length : !Array.isArray(other)
}
