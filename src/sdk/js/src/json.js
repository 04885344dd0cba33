/**
 * Writes a game's data as a room's view would show it: a `Map` as an object, and a `Set` or a typed array as an array.
 * @param {unknown} data
 * @throws {TypeError} If the content of a part would be lost, as that of an `ArrayBuffer` or a promise.
 */
export function toJson(data) {
  return JSON.stringify(data, shown)
}

/**
 * The protocol has only texts as types.
 * @param {unknown} type
 */
export function typeName(type) {
  if (typeof type !== "string" && typeof type !== "number") throw new TypeError("the type of a message must be a string or a number")
  return String(type)
}

/**
 * Other libraries take several values or a callback after the type, which would be lost here.
 * @param {unknown} data @param {unknown[]} more
 */
export function checkData(data, more) {
  if (typeof data === "function" || more.some((value) => value !== undefined)) {
    throw new TypeError("a message has one value as its data: put several into an object, and use request() for an answer")
  }
}

/**
 * Makes sure that a key names a field: a player may be called `__proto__`.
 * @param {any} target
 * @param {any} key
 */
export function own(target, key) {
  if (key === "__proto__" && !Object.prototype.hasOwnProperty.call(target, key))
    Object.defineProperty(target, key, { writable: true, enumerable: true, configurable: true })
  return key
}

/** @param {string} key @param {any} value */
function shown(key, value) {
  if (typeof value !== "object" || !value || Array.isArray(value)) return value
  // Unlike `instanceof`, this also knows the objects of another frame.
  const kind = Object.prototype.toString.call(value).slice(8, -1)
  if (kind === "Object") return value
  if (kind === "Set" || kind.endsWith("Array")) return Array.from(value)
  if (kind === "Map" && Array.from(value.keys()).every((name) => Object(name) !== name)) return Object.fromEntries(value)
  if (Object.keys(value).length) return value
  throw new TypeError(`"${key}" cannot be sent: JSON has no form for this ${kind}`)
}
