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
  // A class without a constructor of its own declares no arguments.
  let Base = Class
  while (Base.length === 0 && ![Array, Function.prototype].includes(Object.getPrototypeOf(Base))) Base = Object.getPrototypeOf(Base)
  for (let more = 0; ; more++) {
    try {
      return new Class(...Array(Base.length + more).fill(UNKNOWN))
    } catch (error) {
      if (more === MORE_ARGUMENTS_MAX) throw error
    }
  }
}

/**
 * Returns whether an instance has got a field.
 * @param {string} name @param {Data} entry @param {Data[]} instances @param {string[]} newFields
 */
export function addFields(name, entry, instances, newFields) {
  const unknown = new Set()
  let hasAdded = false
  for (const instance of instances) {
    const missing = newFields.filter((field) => !Object.hasOwn(instance, field) && !unknown.has(field))
    const sample = missing.length > 0 ? sampleOf(entry) : {}
    for (const field of missing) {
      const added = { value: sample[field] }
      if (adopt(added, sample, instance)) {
        Object.defineProperty(instance, field, { ...added, writable: true, enumerable: true, configurable: true })
        hasAdded = true
      } else {
        unknown.add(field)
        console.error(`a restored ${name} lacks the new field ${field}, which comes from an argument of its constructor: set it in upgrade or onRestore`)
      }
    }
  }
  return hasAdded
}

/**
 * Makes the parts of `root` that refer to the sample refer to the instance. Returns false if one comes from an argument.
 * @param {Data} root @param {Data} sample @param {Data} instance
 */
export function adopt(root, sample, instance) {
  const parts = new Set([root])
  let isKnown = true
  for (const part of parts) {
    const items = part instanceof Map || part instanceof Set ? [...part.entries()].flat() : []
    for (const [key, value] of Object.entries(part)) {
      if (value === sample) part[key] = instance
      else items.push(value)
    }
    for (const item of items) {
      if (item === UNKNOWN || item === sample || Number.isNaN(item) || (typeof item === "string" && item.includes("NaN"))) isKnown = false
      else if (typeof item === "object" && item !== null) parts.add(item)
    }
  }
  return isKnown
}
