// Keeps values that the game or the next patch may change.
import { isRoundedQuaternion } from "./rotation.js"

/** @template T @param {T} value @returns {T} */
export function copy(value) {
  const json = JSON.stringify(value)
  return json && JSON.parse(json)
}

/**
 * Equals `copy(value)`, but shares the parts that cannot change, as those of a frozen state.
 * @param {any} value
 * @param {any} [previous] An earlier result. What the value shares with it is not read again.
 * @returns {any}
 */
export function snapshot(value, previous) {
  if (isConstant(value, previous)) return value
  if (!isPlain(value)) return copy(value)
  if (Array.isArray(value)) return Array.from(value, (item, index) => snapshot(item, previous?.[index]) ?? null)
  const result = { ...value }
  for (const key of Object.keys(result)) {
    result[key] = snapshot(result[key], previous?.[key])
    if (result[key] === undefined) delete result[key]
  }
  return result
}

/** Whether it is frozen at every depth, and JSON would return it as it is. @param {any} value @param {any} previous @returns {boolean} */
function isConstant(value, previous) {
  if (typeof value === "number") return Number.isFinite(value) && !Object.is(value, -0)
  if (typeof value !== "object") return typeof value === "string" || typeof value === "boolean"
  if (value === previous || value === null) return true
  if (!Object.isFrozen(value) || !isPlain(value)) return false
  // `blend` skips what is shared, but must give this the length 1 also at rest.
  if (isRoundedQuaternion(value)) return false
  if (Array.isArray(value)) {
    for (let index = 0; index < value.length; index++) if (!isConstant(value[index], previous?.[index])) return false
  } else {
    for (const key in value) if (!isConstant(value[key], previous?.[key])) return false
  }
  return true
}

/** @param {any} value */
function isPlain(value) {
  const prototype = value && Object.getPrototypeOf(value)
  return (prototype === Object.prototype || prototype === Array.prototype) && typeof value.toJSON !== "function"
}
