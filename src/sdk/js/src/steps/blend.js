// Mixes two JSON values. Only positions and rotations are mixed: a score or an id between two others would be wrong.
import { blendAngle, blendQuaternion, quaternionKeys } from "./rotation.js"
import { own } from "../json.js"

/** @typedef {import("roomraft/steps").Smoothing} Smoothing */

const POSITIONS = ["x", "y", "z"]
const JUMP = 100

/**
 * `base` with its positions and rotations moved by `part` towards those of `other`. Parts that both share are not read.
 * @param {any} base @param {any} other @param {number} part @param {Smoothing} smoothing
 * @param {string} [name] The name of this field. The items of an array go by the array's name.
 * @returns {any}
 */
export function blend(base, other, part, smoothing, name = "") {
  if (base === other) return base
  if (typeof base === "number" && typeof other === "number") {
    const turn = smoothing.angles?.[name]
    if (typeof turn === "number" && turn > 0) return blendAngle(base, other, part, turn)
    return isSmooth(name, smoothing) ? base + (other - base) * part : base
  }
  if (!isAlike(base, other, smoothing)) return base
  const keys = quaternionKeys(base, other)
  if (keys?.concat(name).some((key) => isSmooth(key, smoothing))) return blendQuaternion(base, other, part, keys)
  return (Array.isArray(base) ? blendItems : blendFields)(base, other, part, smoothing, name)
}

/** @param {any[]} base @param {any[]} other @param {number} part @param {Smoothing} smoothing @param {string} name */
function blendItems(base, other, part, smoothing, name) {
  const mixed = Array.from(base)
  let squares = 0
  for (let index = 0; index < mixed.length; index++) {
    const from = mixed[index]
    const to = other[index]
    if (from === to) continue
    if (typeof from === "number") squares += gap(from, to, smoothing, name) ** 2
    mixed[index] = blend(from, to, part, smoothing, name)
  }
  return isJump(squares, smoothing) ? base : mixed
}

/** @param {any} base @param {any} other @param {number} part @param {Smoothing} smoothing */
function blendFields(base, other, part, smoothing) {
  /** @type {any} */
  const mixed = {}
  let squares = 0
  for (const key of Object.keys(base)) {
    const from = base[key]
    const to = other[key]
    if (from !== to && typeof from === "number") squares += gap(from, to, smoothing, key) ** 2
    mixed[own(mixed, key)] = blend(from, to, part, smoothing, key)
  }
  return isJump(squares, smoothing) ? base : mixed
}

/** @param {number} squares The square of a distance. @param {Smoothing} smoothing */
function isJump(squares, { jump }) {
  return Math.sqrt(squares) > (jump ?? JUMP)
}

/**
 * The distance between the positions in two values.
 * @param {any} one @param {any} other @param {Smoothing} smoothing @param {string} [name]
 * @returns {number}
 */
export function gap(one, other, smoothing, name = "") {
  if (typeof one === "number" && typeof other === "number") {
    return isSmooth(name, smoothing) && !smoothing.angles?.[name] ? Math.abs(one - other) : 0
  }
  if (!isAlike(one, other, smoothing)) return 0
  let sum = 0
  for (const key of Object.keys(one)) sum += gap(one[key], other[key], smoothing, Array.isArray(one) ? name : key) ** 2
  return Math.sqrt(sum)
}

/** @param {string} name @param {Smoothing} smoothing */
export function isSmooth(name, { smooth = POSITIONS }) {
  return smooth.includes(name)
}

/**
 * Whether one value continues the other. That ends when an array changes its length, or the room announces a teleport.
 * @param {any} one @param {any} other @param {Smoothing} smoothing
 */
function isAlike(one, other, { jumpCounter }) {
  if (!one || !other || typeof one !== "object" || typeof other !== "object") return false
  if (jumpCounter && typeof one[jumpCounter] === "number" && typeof other[jumpCounter] === "number") {
    return one[jumpCounter] === other[jumpCounter]
  }
  return Array.isArray(one) ? Array.isArray(other) && one.length === other.length : !Array.isArray(other)
}
