// The module `roomraft/room`, which is bundled into a room's script. roomraft-room.d.ts documents it.

/** @typedef {{ message: string, path?: readonly (PropertyKey | { key: PropertyKey })[] }} Issue */
/** @typedef {{ value?: unknown, issues?: readonly Issue[] }} Result */
/** @typedef {{ validate(value: unknown): Result | Promise<Result> }} Validator */
/** @typedef {(room: { refuse(text: string): never }, player: unknown, data: unknown, ...rest: unknown[]) => unknown} Handler */

/** A refusal quotes what the player has sent, which may be a megabyte. */
const REFUSAL_LENGTH_MAX = 300

/** @param {object} definition */
export function defineRoom(definition) {
  return definition
}

/** @param {{ "~standard"?: Validator } | undefined} schema @param {Handler} handler @returns {Handler} */
export function checked(schema, handler) {
  const validator = schema?.["~standard"]
  if (typeof validator?.validate !== "function" || typeof handler !== "function") {
    throw new TypeError("checked(schema, handler) needs a Standard Schema, such as one of valibot, and a function")
  }
  return (room, player, data, ...rest) => {
    let result = validate(validator, data)
    if (result.issues && data === null) result = validate(validator, undefined)
    return result.issues ? room.refuse(describe(result.issues[0])) : handler(room, player, result.value, ...rest)
  }
}

/** @param {Validator} validator @param {unknown} data */
function validate(validator, data) {
  const result = validator.validate(data)
  if ("then" in result) throw new TypeError("the schema of checked() is async, but hooks cannot wait: remove its async checks")
  return result
}

/** @param {Issue} issue */
function describe({ message, path = [] }) {
  const place = Array.from(path, (part) => String(typeof part === "object" ? part.key : part)).join(".")
  return (place ? `${place}: ${message}` : message).slice(0, REFUSAL_LENGTH_MAX)
}
