// Gives restored instances the fields that a release has added to their class.

/** @typedef {Record<string, any>} Data */

/** How many arguments a constructor is offered beyond those that it declares. */
const MORE_ARGUMENTS_MAX = 3

/** Stands for each argument of a constructor, and for all that it reads from one. As a number it is NaN. */
const UNKNOWN = /** @type {object} */ (new Proxy(function () {}, {
  get: (_, key) => (key === Symbol.toPrimitive ? () => NaN : key === Symbol.iterator ? () => [].values() : UNKNOWN),
  set: () => true,
  apply: () => UNKNOWN,
  construct: () => UNKNOWN,
}))

/**
 * Returns an object with the fields of a new instance.
 * @param {Data} entry See table.js.
 * @returns {Data}
 */
export function sampleOf({ Class, defaults }) {
  if (defaults) return defaults()
  for (let more = 0; ; more++) {
    try {
      return new Class(...Array(declaringClass(Class).length + more).fill(UNKNOWN))
    } catch (error) {
      if (more === MORE_ARGUMENTS_MAX) throw error
    }
  }
}

/**
 * Returns whether the added fields have used the counters, as a new id does.
 * @param {string} name @param {Data} entry @param {Data[]} instances @param {string[]} newFields
 */
export function addFields(name, entry, instances, newFields) {
  if (newFields.length === 0) return false
  const lacking = instances.filter((instance) => newFields.some((field) => !Object.hasOwn(instance, field)))
  if (lacking.length === 0) return false
  const { chosen, varying } = probed(entry, newFields)
  const unknown = new Set(chosen)
  const added = new Set()
  for (const instance of lacking) {
    const sample = sampleOf(entry)
    const counterparts = counterpartsOf(sample, instance)
    for (const field of newFields.filter((key) => !Object.hasOwn(instance, key) && !unknown.has(key))) {
      const holder = { value: sample[field] }
      if (adopt(holder, counterparts)) {
        Object.defineProperty(instance, field, { ...holder, writable: true, enumerable: true, configurable: true })
        added.add(field)
      } else {
        unknown.add(field)
      }
    }
  }
  for (const field of unknown) {
    console.error(`a restored ${name} lacks the new field ${field}, which comes from an argument of its constructor: set it in upgrade or onRestore`)
  }
  // A comparison with an argument leaves no trace.
  if (added.size > 0 && declaringClass(entry.Class).length > 0) {
    console.info(`a restored ${name} gets ${[...added].join(", ")} without the arguments of its constructor: if those matter, set it in upgrade`)
  }
  return varying.some((field) => added.has(field))
}

/**
 * Returns the fields that the constructor sets as in `isBoss ? 50 : 0`, and those that differ from one instance to the next.
 * @param {Data} entry @param {string[]} fields
 */
function probed(entry, fields) {
  const { random } = Math
  Math.random = () => 0.5
  try {
    const first = sampleOf(entry)
    // A stand-in counts as true.
    const bare = (!entry.defaults && withoutArguments(entry.Class)) || first
    const last = sampleOf(entry)
    const varying = fields.filter((field) => !isAlike(first[field], last[field], new Set([first])))
    return { varying, chosen: fields.filter((field) => !varying.includes(field) && !isAlike(first[field], bare[field], new Set([first]))) }
  } finally {
    Math.random = random
  }
}

/** @param {any} Class */
function withoutArguments(Class) {
  try {
    return new Class()
  } catch {
    return undefined
  }
}

/** @param {any} one @param {any} other @param {Set<unknown>} seen @returns {boolean} */
function isAlike(one, other, seen) {
  // Each instance has closures of its own.
  if (!isObject(one) || !isObject(other) || one === other) return Object.is(one, other) || typeof one === "function"
  if (seen.has(one)) return true
  seen.add(one)
  const [parts, otherParts] = [one, other].map((value) => [...Object.values(value), ...itemsOf(value)])
  return parts.length === otherParts.length && parts.every((part, index) => isAlike(part, otherParts[index], seen))
}

/**
 * Maps `sample` and its parts to what `instance` has at the same paths. Constants are frozen, and stand for themselves.
 * @param {Data} sample @param {Data} instance
 */
export function counterpartsOf(sample, instance) {
  const counterparts = new Map([[sample, instance]])
  for (const [part, counterpart] of counterparts) {
    for (const [key, value] of Object.entries(part)) {
      const isOwn = isObject(value) && !Object.isFrozen(value) && !counterparts.has(value)
      if (isOwn && Object.hasOwn(counterpart, key) && isObject(counterpart[key])) counterparts.set(value, counterpart[key])
    }
  }
  return counterparts
}

/**
 * Makes the parts of `root` refer to the counterparts of a sample's parts. Returns false if one comes from an argument.
 * @param {Data} root @param {Map<Data, Data>} counterparts
 */
export function adopt(root, counterparts) {
  const parts = new Set([root])
  let isKnown = true
  for (const part of parts) {
    const items = itemsOf(part)
    for (const [key, value] of Object.entries(part)) {
      if (counterparts.has(value)) part[key] = counterparts.get(value)
      else items.push(value)
    }
    for (const item of items) {
      if (item === UNKNOWN || counterparts.has(item) || Number.isNaN(item) || (typeof item === "string" && item.includes("NaN"))) isKnown = false
      else if (isObject(item)) parts.add(item)
    }
  }
  return isKnown
}

/**
 * A class without a constructor of its own declares no arguments.
 * @param {any} Class
 */
function declaringClass(Class) {
  while (Class.length === 0 && ![Array, Function.prototype].includes(Object.getPrototypeOf(Class))) Class = Object.getPrototypeOf(Class)
  return Class
}

/** @param {object} value @returns {any[]} */
function itemsOf(value) {
  return value instanceof Map || value instanceof Set ? [...value.entries()].flat() : []
}

/** @param {unknown} value @returns {boolean} */
function isObject(value) {
  return typeof value === "object" && value !== null
}
