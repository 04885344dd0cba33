// Applies the server's state messages: the compact binary form, and JSON patches.
import { own } from "./json.js"
import { Codes, Moving } from "./motion.js"
import { decodeUtf8 } from "./utf8.js"

/** @typedef {Pick<import("roomraft").ClientOptions, "immutableState" | "freezeState">} StateOptions */
/**
 * @typedef {object} Level A list or object that changes.
 * @property {any} old
 * @property {any} target Its copy or the list of its values, from the first change on.
 * @property {boolean} isList Of the target.
 * @property {Keys | undefined} noted
 * @property {any} changes
 * @property {Moving} last The child that was handled last. Its `next` has not been.
 * @property {number} shift How far the later children have shifted.
 */
/**
 * @typedef {string[] & { list?: unknown[] }} Keys All versions of an object share them. If it is frozen, a patch changes the `list`
 * of its values, and builds the next version from that. To change a copy would look up each key three more times.
 */

const TYPE = { patch: 1, own: 2, motion: 4, tick: 8 }
const STEP = { descend: 2, numbers: 3, remove: 4, insert: 5, repeat: 6 }
/**
 * The keys of the objects in a state, in the order of the server. An entry costs more than the patch of a small object, so
 * one that is frozen with its keys in that order has none.
 * @type {WeakMap<object, Keys>}
 */
const KEYS = new WeakMap()
/** @type {WeakMap<object, Moving>} What the patch that has led to a state has changed. */
const MOTIONS = new WeakMap()
/** V8 keeps a larger object as a hash table. It is slow to spread, and faster to fill before it has a prototype. */
const SMALL_KEYS_MAX = 128

/** Reads one message with a state, or with its changes. `src/protocol/README.md` describes the bytes. */
export class Reader {
  /** @type {string[]} */
  #names = []
  #at = 4
  /** @type {Codes | undefined} */
  #codes
  #bytes
  #view
  #options

  /** @param {ArrayBuffer} buffer @param {StateOptions} [options] */
  constructor(buffer, options = {}) {
    this.#options = options
    this.#bytes = new Uint8Array(buffer)
    this.#view = new DataView(buffer)
    this.isState = String.fromCharCode(...this.#bytes.subarray(0, 3)) === "$rf"
    this.isOwn = (this.#bytes[3] & TYPE.own) > 0
  }

  /** Returns the numbers of a binary `$tick`, and nothing for any other message. @param {ArrayBuffer} buffer */
  static tick(buffer) {
    const reader = new Uint8Array(buffer)[3] === TYPE.tick ? new this(buffer) : undefined
    if (!reader?.isState) return
    const numbers = []
    while (reader.#at < reader.#bytes.length) numbers.push(reader.#number(0, false))
    return numbers
  }

  /**
   * Returns the new value and its changes.
   * @param {any} value The previous value.
   */
  read(value) {
    const next = this.#read(value)
    if (this.#at > this.#bytes.length) throw new RangeError("a state is cut short")
    return next
  }

  /** @param {any} value */
  #read(value) {
    if (!(this.#bytes[3] & TYPE.patch)) {
      value = this.#value()
      return { value, changes: value }
    }
    if (this.#bytes[3] & TYPE.motion) {
      const pace = this.#number(0)
      this.#codes = new Codes(this.#bytes, this.#skip(), pace)
    }
    let steps
    if (!this.#codes || this.#at < this.#bytes.length) {
      steps = new /** @type {typeof Reader} */ (this.constructor)(this.#view.buffer)
      steps.#at = this.#skip()
    }
    const root = (this.#codes && MOTIONS.get(value)) || new Moving(0)
    const { target = value, changes } = this.#change(value, root, steps)
    MOTIONS.set(target, root)
    return { value: target, changes }
  }

  /** Skips bytes that follow their length, and returns where they begin. */
  #skip() {
    const length = this.#number(0, false)
    return (this.#at += length) - length
  }

  /**
   * Changes or replaces a list or object, and updates its motion. The result has no `target` if nothing has changed.
   * @param {any} old @param {Moving} moving
   * @param {Reader} [steps] Without them, only codes apply.
   */
  #change(old, moving, steps) {
    // The list of its children begins with itself for now.
    const { next } = moving
    moving.next = moving.first
    /** @type {Level} */
    const level = { old, target: undefined, isList: false, noted: undefined, changes: undefined, last: moving, shift: 0 }
    const keys = steps && this.#open(level) && !Array.isArray(old) ? (level.noted ?? Object.keys(old)) : level.noted
    const hasShifted = steps && this.#follow(level, steps, keys)
    this.#advance(level, Infinity)
    moving.first = moving.next
    moving.next = next
    const { noted } = level
    let { target } = level
    if (!target) return level
    if (noted && level.isList) target = objectOf(noted, target)
    // Otherwise a new key would be the last, and not where the other clients have it.
    else if (keys && hasShifted && this.#options.freezeState) target = objectOf(keys, valuesOf(target, keys))
    if (keys && hasShifted) this.#noteOrder(target, keys)
    else if (noted && target !== old) KEYS.set(target, noted)
    level.target = this.#seal(target)
    if (noted) Object.setPrototypeOf(level.changes, Object.prototype)
    // Indexes mean nothing once the items of an array have moved.
    if (hasShifted && !keys) level.changes = Array.from(target)
    return level
  }

  /** Returns what takes the changes of a level. @param {Level} level */
  #open(level) {
    const noted = (level.noted = KEYS.get(level.old))
    const isLarge = noted && noted.length > SMALL_KEYS_MAX
    level.changes = isLarge ? Object.create(null) : {}
    level.target = noted && this.#options.freezeState ? (noted.list ??= valuesOf(level.old, noted)) : this.#writable(level.old, isLarge)
    level.isList = Array.isArray(level.target)
    return level.target
  }

  /**
   * Applies the steps of one list or object, and returns whether children have come or gone.
   * @param {Level} level @param {Reader} steps @param {string[]} [keys]
   */
  #follow(level, steps, keys) {
    const { target, isList, changes } = level
    let hasShifted = false
    for (let at = 0, last = 0; ; ) {
      const step = steps.#number(0, false)
      const action = step & 7
      if (!action) return hasShifted
      this.#advance(level, (at += step >> 3))
      if (action === STEP.insert || action === STEP.remove) hasShifted = true
      const packed = action === STEP.numbers || action === STEP.remove || action === STEP.repeat ? steps.#bytes[steps.#at++] : 8
      const end = at + (packed >> 3)
      if (action === STEP.remove) {
        while (taken(level, end));
        level.shift -= end - at
        if (isList) target.splice(at, end - at)
        for (const key of keys?.splice(at, end - at) ?? []) {
          if (!isList) delete target[key]
          changes[own(changes, key)] = null
        }
        continue
      }
      if (action === STEP.insert) {
        level.shift++
        keys?.splice(at, 0, this.#key())
        if (isList) target.splice(at, 0, null)
      }
      for (; at < end; at++) {
        const key = keys ? own(changes, keys[at]) : at
        const place = isList ? at : own(target, key)
        const after = steps.#at
        const before = taken(level, at + 1)
        const moving = new Moving(at, keys?.[at])
        if (action === STEP.descend) last = after
        if (action === STEP.repeat) steps.#at = last
        if (action === STEP.descend || action === STEP.repeat) {
          moving.first = before?.first
          ;({ target: target[place], changes: changes[key] } = this.#change(target[place], moving, steps))
        } else if (action === STEP.numbers) {
          moving.kind = packed & 7
          changes[key] = target[place] = moving.move(target[place], this.#number(packed & 7))
        } else {
          changes[key] = target[place] = this.#value()
        }
        if (action === STEP.repeat) steps.#at = after
        if (action !== STEP.numbers && !moving.first) continue
        moving.next = level.last.next
        level.last = level.last.next = moving
      }
    }
  }

  /**
   * Applies the codes of the children before `end`.
   * @param {Level} level @param {number} end
   */
  #advance(level, end) {
    for (let moving; (moving = level.last.next) && moving.at + level.shift < end; ) {
      const at = (moving.at += level.shift)
      const key = moving.key ?? at
      const inner = moving.first && this.#change((level.target ?? level.old)[level.isList ? at : key], moving)
      const value = inner ? inner.target : this.#codes?.next(moving) ? moving.value : undefined
      if (value === undefined) {
        level.last.next = moving.next
        continue
      }
      const target = level.target ?? this.#open(level)
      target[level.isList ? at : key] = value
      level.changes[own(level.changes, key)] = inner ? inner.changes : value
      level.last = moving
    }
  }

  /** @param {any} value An array or object that is about to change. @param {boolean} [isLarge] */
  #writable(value, isLarge) {
    // A store of the page may have frozen it.
    if (!this.#options.immutableState && Object.isExtensible(value)) return value
    // In V8, `slice` is a hundred times slower on a frozen array.
    if (Array.isArray(value)) return Array.from(value)
    if (!isLarge) return { ...value }
    const keys = Object.keys(value)
    return objectOf(keys, valuesOf(value, keys))
  }

  /** @param {object} value @param {string[]} keys In the order of the server. */
  #noteOrder(value, keys) {
    const order = this.#options.freezeState && keys.length <= SMALL_KEYS_MAX && Object.keys(value)
    if (!order || keys.some((key, place) => key !== order[place])) KEYS.set(value, keys)
  }

  /** @param {object} value An array or object that is complete. */
  #seal(value) {
    return this.#options.freezeState ? Object.freeze(value) : value
  }

  /** @returns {any} */
  #value() {
    const kind = this.#bytes[this.#at++]
    if (kind < 5) return this.#number(kind)
    if (kind < 8) return [null, false, true][kind - 5]
    const count = this.#number(0, false)
    if (kind === 8) return this.#text(count)
    if (kind === 9) return this.#seal(Array.from({ length: count }, () => this.#value()))
    const keys = Array.from({ length: count }, () => "")
    /** @type {any} */
    const value = {}
    keys.forEach((_, place) => (value[own(value, (keys[place] = this.#key()))] = this.#value()))
    this.#noteOrder(value, keys)
    return this.#seal(value)
  }

  #key() {
    const place = this.#number(0, false)
    return place % 2 ? (this.#names[(place - 1) / 2] ??= this.#text(this.#number(0, false))) : this.#text(place / 2)
  }

  /** @param {number} length */
  #text(length) {
    return decodeUtf8(this.#bytes, this.#at, (this.#at += length))
  }

  /** @param {number} kind @param {boolean} [signed] */
  #number(kind, signed = true) {
    if (kind === 1) return this.#view.getFloat32((this.#at += 4) - 4, true)
    if (kind === 2) return this.#view.getFloat64((this.#at += 8) - 8, true)
    let number = 0
    for (let unit = 1, byte = 128; byte > 127; unit *= 128) number += ((byte = this.#bytes[this.#at++]) % 128) * unit
    if (signed) number = number % 2 ? -(number + 1) / 2 : number / 2
    return kind ? number / (kind === 3 ? 10 : 100) : number
  }
}

/** Removes the next child that moves from its list, if it is before `end`. @param {Level} level @param {number} end */
function taken({ last, shift }, end) {
  const { next } = last
  if (!next || next.at + shift >= end) return
  last.next = next.next
  return next
}

/** @param {any} object @param {string[]} keys */
function valuesOf(object, keys) {
  return keys.map((key) => object[key])
}

/** @param {string[]} keys @param {unknown[]} values */
function objectOf(keys, values) {
  const object = keys.length > SMALL_KEYS_MAX ? Object.create(null) : {}
  for (let at = 0; at < keys.length; at++) object[own(object, keys[at])] = values[at]
  return Object.setPrototypeOf(object, Object.prototype)
}

/**
 * Returns the value after a JSON state message, and leaves the previous one unchanged.
 * @param {any} value
 * @param {{ data: any, whole?: boolean, patch?: boolean, nulls?: string[][] }} message
 * @param {StateOptions} options
 */
export function updated(value, { data, whole, patch = false, nulls = [] }, { freezeState }) {
  const next = whole ? data : nulls.reduce(withNull, merged(value, data, patch))
  return freezeState ? frozen(next, value) : next
}

/**
 * Freezes all parts of a value that it does not share with the previous one.
 * @param {any} value
 * @param {any} previous
 */
function frozen(value, previous) {
  if (value === previous || Object(value) !== value) return value
  for (const key of Object.keys(value)) frozen(value[key], previous?.[key])
  return Object.freeze(value)
}

/**
 * A value after a merge patch (RFC 7396).
 * @param {any} value
 * @param {any} patch
 * @param {boolean} isDeep Otherwise each field is replaced as a whole.
 * @returns {any}
 */
function merged(value, patch, isDeep) {
  if (Object(patch) !== patch || Array.isArray(patch)) return patch
  const next = Object(value) !== value || Array.isArray(value) ? {} : { ...value }
  for (const key in patch) {
    if (patch[key] === null) delete next[key]
    else next[own(next, key)] = isDeep ? merged(next[key], patch[key], true) : patch[key]
  }
  return next
}

/**
 * Returns a copy with `null` at this path, which a merge patch cannot express.
 * @param {any} value
 * @param {string[]} path
 * @returns {any}
 */
function withNull(value, [key, ...rest]) {
  return { ...value, [key]: rest.length ? withNull(value[key], rest) : null }
}
