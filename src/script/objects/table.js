// Reads the script's `classes`, `constants` and `counters`. See table.rs.

import { Constants, hasIdentity } from "roomraft:constants"

/** @typedef {Record<string, any>} Data */
/**
 * @typedef {object} Entry
 * @property {any} Class
 * @property {string} form How it is saved: see revive.js.
 * @property {string} kind The form, and the name of a listed class.
 * @property {string[]} getters
 * @property {(value: any) => object} [save]
 * @property {(value: any) => unknown} [show]
 * @property {(saved: any, room: object) => object} [load]
 * @property {() => Data} [defaults]
 */

const TYPED_ARRAYS = "Int8 Uint8 Uint8Clamped Int16 Uint16 Int32 Uint32 Float16 Float32 Float64 BigInt64 BigUint64"
const OPTIONS = ["class", "save", "load", "defaults"]

/** @param {{ classes: Data, constants: Data, counters: Data }} lists */
export function newTable({ classes, constants, counters }) {
  const entries = new Map(Object.entries(classes).map(([name, given]) => [name, listedClass(name, given)]))
  const Classes = Object.fromEntries([...entries].map(([name, { Class }]) => [name, Class]))
  const counting = new Map(Object.entries(withClasses("counters", counters, Classes)).map(([name, owner]) => [name, counterOf(name, owner)]))
  const named = new Constants(withClasses("constants", constants, Classes), Object.values(counters))
  /** @type {Map<unknown, Entry> | undefined} */
  let byPrototype

  return {
    entries,
    named,
    /** @param {unknown} prototype */
    classOf: (prototype) => (byPrototype ??= new Map([...builtIn(), ...entries.values()].map((entry) => [entry.Class.prototype, entry]))).get(prototype),
    constants: () => [...named.names.keys()],
    /** @param {unknown} value */
    constantName: (value) => named.names.get(value),
    /** @param {unknown} value */
    savedConstant: (value) => named.saved(value),
    /** Only the changed numbers, so that a release can change the others. */
    changedCounters() {
      /** @type {Data | undefined} */
      let changed
      for (const [name, { owner, initial }] of counting) {
        for (const key in owner) {
          if (isNumber(owner[key]) && !Object.is(owner[key], initial[key])) ((changed ??= {})[name] ??= {})[key] = owner[key]
        }
      }
      return changed
    },
    /** @param {Data} changed */
    setCounters(changed) {
      for (const [name, { owner, initial }] of counting) {
        for (const [key, value] of Object.entries({ ...initial, ...changed[name] })) {
          const declaring = chainOf(owner).find((link) => Object.hasOwn(link, key)) ?? owner
          if (!Object.is(declaring[key], value)) declaring[key] = value
        }
      }
    },
  }
}

/** @param {string} name @param {any} given @returns {Entry} */
function listedClass(name, given) {
  const options = typeof given === "function" ? { class: given } : { ...given }
  const { class: Class, save, load, defaults } = options
  const isValid = Object.entries(options).every(([key, part]) => OPTIONS.includes(key) && typeof part === "function")
  if (!isValid || !Class?.prototype || !save !== !load || (load && defaults)) {
    throw new TypeError(`classes.${name} must be a class, { class, defaults } or { class, save, load }`)
  }
  const is = (/** @type {Function} */ Base) => Class === Base || Class.prototype instanceof Base
  const hasHiddenData = [Date, RegExp, Error, WeakMap, WeakSet, Promise, ArrayBuffer, DataView, Object.getPrototypeOf(Int8Array)].some(is)
  if (hasHiddenData && !save && !builtIn().some((entry) => entry.Class === Class)) {
    throw new TypeError(`classes.${name} has data outside its fields: write { class, save, load }`)
  }
  const base = builtIn().find((entry) => is(entry.Class))
  const form = save ? "saved" : (base?.form ?? "instance")
  return {
    Class, form, load, defaults,
    kind: `${form} ${name}`,
    getters: base ? [] : gettersOf(Class),
    save: save ? (value) => [save(value)] : base?.save,
    show: typeof Class.prototype.toJSON === "function" ? (value) => value.toJSON() : base?.show,
  }
}

/** @type {Entry[] | undefined} */
let builtInEntries

function builtIn() {
  /** @type {(form: string, save: (value: any) => object, show: (value: any) => unknown) => Entry} */
  const entry = (form, save, show) => ({ Class: Reflect.get(globalThis, form), form, kind: form, getters: [], save, show })
  const ownFields = (/** @type {object} */ value) => (Reflect.ownKeys(value).length > 0 ? { fields: { ...value } } : {})
  return (builtInEntries ??= [
    entry("Map", (map) => ({ keys: [...Map.prototype.keys.call(map)], values: [...Map.prototype.values.call(map)], ...ownFields(map) }), shownMap),
    entry("Set", (set) => ({ values: [...Set.prototype.values.call(set)], ...ownFields(set) }), (set) => [...set]),
    entry("Date", (date) => Object.assign([date.getTime()], date), (date) => date.toJSON()),
    ...TYPED_ARRAYS.split(" ").map((type) => entry(`${type}Array`, (items) => [...items], (items) => [...items])),
  ].filter(({ Class }) => Class))
}

/**
 * An object, so that a patch names only the entry that has changed.
 * @param {Map<any, unknown>} map
 */
function shownMap(map) {
  for (const key of map.keys()) {
    if (Object(key) === key) throw new TypeError("players cannot get a Map whose keys are objects: convert it")
  }
  return Object.fromEntries(map)
}

/** @param {any} Class */
function gettersOf(Class) {
  const prototypes = chainOf(Class.prototype).filter((prototype) => prototype !== Object.prototype)
  const parts = Object.assign({}, ...prototypes.reverse().map((prototype) => Object.getOwnPropertyDescriptors(prototype)))
  return Object.keys(parts).filter((name) => parts[name].get)
}

/**
 * A listed class is a constant, and its static fields are counters.
 * @param {string} list @param {Data} given @param {Data} Classes
 */
function withClasses(list, given, Classes) {
  for (const [name, value] of Object.entries(given)) {
    if (!hasIdentity(value) && list === "counters") throw new TypeError(`counters.${name} must be the object that has the number, as in { Ids }`)
    if (Object.hasOwn(Classes, name) && Classes[name] !== value) throw new TypeError(`${list}.${name} has the name of a class: choose another`)
  }
  return { ...Classes, ...given }
}

/** @param {string} name @param {Data} owner */
function counterOf(name, owner) {
  /** @type {Data} */
  const initial = Object.create(null)
  for (const key in owner) {
    if (!isNumber(owner[key])) continue
    const { get, set } = Object.getOwnPropertyDescriptor(owner, key) ?? {}
    if (get && !set) throw new TypeError(`counters.${name}.${key} needs a setter`)
    initial[key] = owner[key]
  }
  return { owner, initial }
}

/** @param {any} object @returns {any[]} */
function chainOf(object) {
  return object === null ? [] : [object, ...chainOf(Object.getPrototypeOf(object))]
}

/** @param {unknown} value */
function isNumber(value) {
  return typeof value === "number" || typeof value === "bigint"
}
