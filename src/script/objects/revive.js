// Applies the notes of notes.rs to a parsed state. It skips those whose value an operator has replaced.

/** @typedef {Record<string, any>} Data */
/** @typedef {{ kinds: string[], places: any[], values: any[], fields: Record<string, string[]> }} Notes */
/**
 * What a mark stands for. Not an array, since the engine takes those apart with an iterator, for each noted value.
 * @typedef {{ form: string, name: string, Class?: any, instances?: Data[] }} Kind
 */
/**
 * @typedef {object} Script See table.js.
 * @property {Map<string, Data>} entries
 * @property {{ find(name: string, note: string | undefined, field: () => string): unknown }} named
 */

const { hasOwn } = Object
/** @type {Data} The JSON has `null` for these, or 0. */
const SCALARS = { __proto__: null, undefined, NaN, Infinity, "-Infinity": -Infinity, "-0": -0 }

/**
 * Changes `state` in place. Without `script`, instances stay plain objects, and constants stay names.
 * @param {Data} state @param {Notes | null | undefined} notes @param {Script} [script] @param {object} [room] For `load`.
 * @returns {{ counters: Data, instances: Map<string, Data[]> }}
 */
export function revive(state, notes, script, room) {
  if (!notes) return { counters: {}, instances: new Map() }
  const revival = new Revival(state, notes, script, room)
  // All objects exist before any is filled, since an object may refer to its owner.
  revival.eachValue(revival.create, ({ form }) => form !== "constant")
  if (revival.hasAbsentKeys) revival.addAbsentKeys()
  revival.eachValue(revival.fill, ({ form }) => form !== "instance" && form !== "bare")
  return { counters: revival.counters, instances: revival.instances }
}

class Revival {
  counters = {}
  /** @type {Map<string, Data[]>} By the names of their classes. */
  instances = new Map()
  /** @type {Map<unknown, any>} The objects that replace parsed ones. */
  made = new Map()
  hasAbsentKeys = false

  /** @param {Data} state @param {Notes} notes @param {Script} [script] @param {object} [room] */
  constructor(state, notes, script, room) {
    this.notes = notes
    this.script = script
    this.room = room
    /** @type {Kind[]} */
    this.kinds = notes.kinds.map((kind) => {
      const [, form, name] = /** @type {string[]} */ (/^(\S+)(?: (.*))?$/s.exec(kind))
      return { form, name }
    })
    /** @type {any[]} */
    this.places = [{ state }]
    const [places, steps] = [this.places, notes.places]
    for (let at = 0; at < steps.length; at += 3) places.push(own(places[steps[at]], steps[at + 1]))
  }

  /**
   * Visits the references, and the values of the wanted kinds.
   * @param {(place: number, key: any, mark: number, data: any) => void} visit @param {(kind: Kind) => boolean} isWanted
   */
  eachValue(visit, isWanted) {
    const { places, notes: { values } } = this
    const skipped = this.kinds.map((kind) => !isWanted(kind))
    const bound = visit.bind(this)
    for (let at = 0, end = values.length; at < end; at += 3) {
      const count = values[at + 2]
      for (let step = 0; step < count; step++) {
        const mark = values[at + 3 + step]
        if (mark >= 0 && skipped[mark]) continue
        const key = step > 0 ? values[at + 1] + step : values[at + 1]
        const data = own(places[values[at]], key)
        if (data !== undefined) bound(values[at], key, mark, data)
      }
      if (count > 0) at += count
      else this.hasAbsentKeys = true
    }
  }

  /** @param {number} place @param {any} key @param {number} mark @param {any} data */
  create(place, key, mark, data) {
    if (mark < 0 || typeof data !== "object" || data === null) return
    const kind = this.kinds[mark]
    const { form, name } = kind
    const Class = name === undefined ? undefined : (kind.Class ??= this.classNamed(name, form, place, key))
    const isCollection = form === "Map" || form === "Set"
    if (isCollection) this.made.set(data, Reflect.construct(globalThis[form], [], Class ?? globalThis[form]))
    else if (form === "bare") Object.setPrototypeOf(data, null)
    else if (form === "instance" && Class) Object.setPrototypeOf(data, Class.prototype)
    else return
    if (!Class) return
    if (!kind.instances) this.instances.set(name, (kind.instances = []))
    kind.instances.push(isCollection ? this.made.get(data) : data)
  }

  /** @param {string} name @param {string} form @param {number} place @param {any} key */
  classNamed(name, form, place, key) {
    const entry = this.script?.entries.get(name)
    if (!this.script || entry?.form === form) return entry?.Class
    const problem = entry ? "which was saved in another form" : "which `classes` does not list"
    throw new TypeError(`${this.path(place, key)} is a ${name}, ${problem}: keep the old class under this name, and convert it in upgrade`)
  }

  /** Gives each key whose value is `undefined` its position back. */
  addAbsentKeys() {
    const { values } = this.notes
    /** @type {Map<Data, number[]>} */
    const absent = new Map()
    for (let at = 0; at < values.length; at += 3 + Math.max(values[at + 2], 0)) {
      const parent = this.places[values[at]]
      if (values[at + 2] <= 0 && isObject(parent) && !hasOwn(parent, values[at + 1])) add(absent, parent, at)
    }
    for (const [parent, notes] of absent) {
      const present = Object.keys(parent)
      let next = Math.min(Math.abs(values[notes[0] + 2]), present.length)
      const moveUpTo = (/** @type {number} */ end) => {
        for (; next < Math.min(end, present.length); next++) {
          const value = parent[present[next]]
          delete parent[present[next]]
          define(parent, present[next], value)
        }
      }
      for (const [earlier, at] of notes.entries()) {
        moveUpTo(-values[at + 2] - earlier)
        define(parent, values[at + 1], undefined)
      }
      moveUpTo(present.length)
    }
  }

  /** @param {number} place @param {any} key @param {number} mark @param {any} data */
  fill(place, key, mark, data) {
    const parent = this.places[place]
    if (mark < 0) {
      const first = this.places[-mark >> 1]
      if (isObject(first) && (mark % 2 === 0 ? data === null : isObject(data))) parent[key] = this.made.get(first) ?? first
      return
    }
    const { form, name } = this.kinds[mark]
    if (form in SCALARS) {
      if (data === (form === "-0" ? 0 : null)) parent[key] = SCALARS[form]
    } else if (form === "hole") {
      if (data === null) delete parent[key]
    } else if (form === "BigInt") {
      if (typeof data === "string") parent[key] = BigInt(data)
    } else if (form === "constant") {
      if (typeof data !== "string" || !this.script) return
      parent[key] = this.script.named.find(data, name, () => this.path(place, key)) ?? this.missConstant(data, place, key)
    } else if (form === "halves") {
      const units = name.split(" ").values()
      if (typeof data === "string") parent[key] = data.replaceAll("\ufffd", () => String.fromCharCode(Number(units.next().value ?? 0xfffd)))
    } else if (form === "counters" || form === "deep") {
      if (form === "counters") this.counters = data
      delete parent[key]
    } else if (isObject(data)) {
      this.made.set(data, (parent[key] = this.build(form, name, data)))
    }
  }

  /** @param {string} form @param {string} name @param {any} data */
  build(form, name, data) {
    if (form === "saved") return this.script ? this.script.entries.get(name)?.load(data[0], this.room) : data[0]
    if (form === "Date") return new Date(data[0])
    if (form !== "Map" && form !== "Set") return Reflect.get(globalThis, form)?.from(data) ?? data
    const collection = this.made.get(data)
    const { keys, values } = data
    const insert = (form === "Map" ? Map.prototype.set : Set.prototype.add).bind(collection)
    for (let index = 0; index < values.length; index++) insert((form === "Map" ? keys : values)[index], values[index])
    for (const key in data.fields) define(collection, key, data.fields[key])
    return collection
  }

  /** @param {string} name @param {number} place @param {any} key @returns {never} */
  missConstant(name, place, key) {
    throw new TypeError(`${this.path(place, key)} is ${name}, which \`constants\` does not have: keep that name, and replace the value in upgrade`)
  }

  /** @param {number} place @param {any} key @returns {string} */
  path(place, key) {
    if (place === 0) return key
    const [parent, ownKey] = this.notes.places.slice(3 * place - 3)
    return this.path(parent, ownKey) + (typeof key === "number" ? `[${key}]` : `.${key.slice(0, 64)}`)
  }
}

/** @template K, V @param {Map<K, V[]>} lists @param {K} key @param {V} item */
function add(lists, key, item) {
  if (!lists.get(key)?.push(item)) lists.set(key, [item])
}

/**
 * An assignment could call a setter.
 * @param {object} object @param {string} key @param {unknown} value
 */
function define(object, key, value) {
  Object.defineProperty(object, key, { value, writable: true, enumerable: true, configurable: true })
}

/** @param {any} parent @param {any} key */
function own(parent, key) {
  return typeof parent === "object" && parent !== null && hasOwn(parent, key) ? parent[key] : undefined
}

/** @param {unknown} value @returns {boolean} */
function isObject(value) {
  return typeof value === "object" && value !== null
}
