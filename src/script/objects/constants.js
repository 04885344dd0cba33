// Names the script's constants for a snapshot, and finds them again in another release.

/** How many further paths of an object are saved. */
const ALIASES_MAX = 3
/** How many levels of an object its fingerprint covers. */
const FINGERPRINT_DEPTH = 3

export class Constants {
  /** @type {Map<any, string>} The shortest path of each part. */
  names = new Map()
  /** @type {Map<string, unknown>} With all paths, since another release may have saved another one. */
  #parts = new Map()
  /** @type {Map<unknown, unknown>} What holds a part on its shortest path. */
  #holders = new Map()
  /** @type {Map<unknown, string[]>} */
  #aliases = new Map()
  /** @type {Map<unknown, [string, string]>} */
  #saved = new Map()
  /** @type {Map<string, string>} The name in each note whose paths still lead to one constant. */
  #undivided = new Map()

  /**
   * Freezes the constants, since a restore would undo a change.
   * @param {Record<string, unknown>} listed @param {unknown[]} counters
   */
  constructor(listed, counters) {
    for (const [name, value] of Object.entries(listed)) this.#add(name, value, undefined)
    for (const [value, name] of this.names) {
      if (typeof value !== "object" || ArrayBuffer.isView(value) || value instanceof RegExp) continue
      for (const [key, part] of Object.entries(value)) this.#add(`${name}.${key}`, part, value)
      if (value instanceof Map || value instanceof Set) {
        let index = 0
        for (const [key, part] of value.entries()) this.#add(`${name}.${hasIdentity(key) ? index++ : key}`, part, value)
      }
      if (!counters.includes(value)) Object.freeze(value)
    }
  }

  /** @param {string} name @param {unknown} part @param {unknown} holder */
  #add(name, part, holder) {
    if (!hasIdentity(part)) return
    while (this.#parts.has(name)) name += "'"
    this.#parts.set(name, part)
    if (this.names.has(part)) {
      this.#aliases.set(part, [...(this.#aliases.get(part) ?? []), name].slice(0, ALIASES_MAX))
    } else {
      this.names.set(part, name)
      this.#holders.set(part, holder)
    }
  }

  /**
   * Returns the name that stands for a constant, and its note. Nothing tells the path that defines an object from an
   * alias such as `START = WEAPONS.fist`, so the note has the other paths, and a fingerprint to choose between them.
   * @param {unknown} part
   */
  saved(part) {
    const name = this.names.get(part)
    if (name !== undefined && !this.#saved.has(part)) {
      const aliases = this.#aliasesOf(part)
      this.#saved.set(part, [name, aliases.length > 0 ? `constant ${JSON.stringify([fingerprint(part), name, ...aliases])}` : "constant"])
    }
    return this.#saved.get(part)
  }

  /** @param {unknown} part @returns {string[]} */
  #aliasesOf(part) {
    const holder = this.#holders.get(part)
    const step = this.names.get(part)?.slice(this.names.get(holder)?.length)
    const inherited = holder === undefined ? [] : this.#aliasesOf(holder).map((path) => path + step)
    return [...(this.#aliases.get(part) ?? []), ...inherited].slice(0, ALIASES_MAX)
  }

  /**
   * Returns the constant that was saved as `name`, or `undefined` if this release has none.
   * @param {string} name @param {string | undefined} note @param {() => string} field
   */
  find(name, note, field) {
    const named = this.#at(name)
    if (!note || this.#undivided.get(note) === name) return named
    /** @type {[number, ...string[]]} */
    const [savedFingerprint, ...paths] = JSON.parse(note)
    // An operator may have written another name.
    if (paths[0] !== name) return named
    const found = [...new Set(paths.map((path) => this.#at(path)))].filter((part) => part !== undefined)
    if (found.every((part) => part === named)) {
      this.#undivided.set(note, name)
      return named
    }
    const alike = found.filter((part) => fingerprint(part) === savedFingerprint)
    if (alike.length === 1) return alike[0]
    if (named !== undefined) {
      console.error(`${field()} was ${paths.join(" and ")}, which now differ. It is now ${name}: if that is wrong, set it in upgrade`)
    }
    return named
  }

  /**
   * An object's parts are named only below its shortest path, so a path through an alias goes on from there.
   * @param {string} path @returns {unknown}
   */
  #at(path) {
    if (this.#parts.has(path)) return this.#parts.get(path)
    for (let end = path.lastIndexOf("."); end > 0; end = path.lastIndexOf(".", end - 1)) {
      const start = path.slice(0, end)
      const shortest = this.names.get(this.#parts.get(start))
      if (shortest !== undefined) return shortest === start ? undefined : this.#at(shortest + path.slice(end))
    }
    return undefined
  }
}

/** @param {unknown} part */
function fingerprint(part) {
  const text = described(part, FINGERPRINT_DEPTH)
  let hash = 0
  for (let at = 0; at < text.length; at++) hash = (Math.imul(hash, 31) + text.charCodeAt(at)) | 0
  return hash
}

/** @param {any} value @param {number} depth @returns {string} */
function described(value, depth) {
  if (typeof value === "function") return String(value.name)
  if (typeof value !== "object" || value === null) return String(value)
  return depth === 0 ? "" : `{${Object.entries(value).map(([key, part]) => `${key}:${described(part, depth - 1)}`)}}`
}

/** @param {unknown} value */
export function hasIdentity(value) {
  return Object(value) === value || typeof value === "symbol"
}
