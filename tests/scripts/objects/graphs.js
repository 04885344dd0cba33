// Random graphs of everything that a state may have, the same for the same seed.

let seed = 1
const below = (count) => (seed = (seed * 48271) % 2147483647) % count
const oneOf = (choices) => choices[below(choices.length)]

class Thing {
  static count = 0
  set shadowed(_) { throw new Error("a restore has called a setter") }
}
class Hero extends Thing {}
class Roster extends Map {}
class Bag extends Set {}
class Deck extends Array {}
class Box {
  #content
  constructor(content) { this.#content = content }
  open() { return this.#content }
}
const classes = { Thing, Hero, Roster, Bag, Deck, Box: { class: Box, save: (box) => box.open(), load: (content) => new Box(content) } }
const TABLE = { "sword.0": { damage: 5 }, sword: [{ damage: 1 }], moves: new Map([["chase", () => 1]]), empty: Symbol("empty") }
const CONSTANTS = [TABLE, TABLE["sword.0"], TABLE.sword[0], TABLE.moves.get("chase"), TABLE.empty, Hero]

const KEYS = ["x", "hp", "0", "1", "7", "-1", "", "__proto__", "shadowed", "keys", "values", "$deep", "$counters", "4294967295"]
const SCALARS = [null, undefined, undefined, true, 0, -0, NaN, Infinity, -Infinity, 1.5, "", "NaN", "TABLE", "\udd8a\ufffd🦊\ud83e"]

/** The objects that a new value may refer to. */
let known = []
/** 0 gives plain data, 1 adds cycles, and 2 all the rest. */
let level = 0

const define = (object, key, part) => Object.defineProperty(object, key, { value: part, enumerable: true, writable: true, configurable: true })

function filled(object, depth) {
  if (level > 0) known.push(object)
  for (let count = below(5); count > 0; count--) {
    if (Array.isArray(object)) object[object.length + (below(8) ? 0 : 1)] = value(depth - 1)
    else if (object instanceof Map && below(4)) object.set(value(depth - 2), value(depth - 1))
    else if (object instanceof Set && below(4)) object.add(value(depth - 1))
    else define(object, object instanceof Map || object instanceof Set ? "label" : oneOf(KEYS), value(depth - 1))
  }
  return object
}

/** What it holds cannot lead back to it. */
function newBox(depth) {
  const outside = known
  known = []
  const made = new Box(value(Math.min(depth, 2)))
  known = outside
  return made
}

function chain() {
  let next = value(0)
  for (let count = 30 + below(100); count > 0; count--) {
    const links = [() => ({ next }), () => [next], () => new Map([[next, new Date(count)]]), () => Object.assign(new Hero(), { next })]
    known.push((next = oneOf(level > 1 ? links : links.slice(0, 2))()))
  }
  return next
}

function value(depth) {
  if (known.length > 0 && below(5) === 0) return oneOf(known)
  if (depth <= 0) return level > 1 && below(4) === 0 ? oneOf([...CONSTANTS, 5n, -(2n ** 70n)]) : oneOf(SCALARS)
  const plain = [() => filled({}, depth), () => filled([], depth), () => filled(Object.create(null), depth)]
  const others = [
    ...[Thing, Hero, Map, Roster, Set, Bag, Deck].map((Class) => () => filled(new Class(), depth)),
    () => newBox(depth),
    () => new Date(oneOf([0, 1e12, NaN])),
    () => oneOf([Uint8Array.of(1, 2, 255).subarray(1), Float32Array.of(0.1, NaN, -0), BigInt64Array.of(-1n), new Int16Array(0)]),
  ]
  const isChain = depth > 2 && below(40) === 0
  const made = isChain ? chain() : oneOf(level > 1 ? [...plain, ...others] : plain)()
  known.push(made)
  return made
}

/** Names all that a script can tell apart. It uses no recursion, since chains are long. */
function text(state) {
  const numbers = new Map([[state, 0]])
  const name = (part) => {
    if (CONSTANTS.includes(part)) return `constant ${CONSTANTS.indexOf(part)}`
    if (typeof part === "string") return JSON.stringify(part)
    if (Object(part) !== part) return `${typeof part} ${Object.is(part, -0) ? "-0" : part}`
    if (!numbers.has(part)) numbers.set(part, numbers.size)
    return numbers.get(part)
  }
  const lines = [Thing.count]
  for (const object of numbers.keys()) {
    const hidden = object instanceof Map || object instanceof Set ? [...object.entries()].flat()
      : object instanceof Box ? [object.open()] : object instanceof Date ? [object.getTime()] : []
    const keys = object === state.floats ? ["length"] : Object.getOwnPropertyNames(object)
    const fields = keys.map((key) => `${key}=${name(object[key])}`)
    lines.push(`${Object.getPrototypeOf(object)?.constructor.name} ${fields} ${hidden.map(name)}`)
  }
  return lines.join("\n")
}

export default {
  classes,
  constants: { TABLE },
  view: () => ({}),
  inputs: {
    fill(room, _, first) {
      seed = first * 7919 + 1
      level = first % 3
      known = []
      room.state = level > 1 && below(2) ? new Hero() : {}
      if (level > 0) known.push(room.state)
      if (level > 1) Thing.count = below(3)
      for (const key of KEYS) define(room.state, key, value(4))
      // Makes a copy large enough for words.
      room.state.floats = Array(4000).fill(-1e-100 / 3)
    },
    show: (room) => room.broadcast("text", text(room.state)),
  },
}
