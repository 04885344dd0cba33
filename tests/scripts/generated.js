// A state of odd values and keys that changes at random, and in the same way for the same seed.

let seed = 1
/** @param {number} count */
const below = (count) => (seed = (seed * 48271) % 2147483647) % count
/** @template T @param {T[]} choices @returns {T} */
const oneOf = (choices) => choices[below(choices.length)]

const TEXTS = [
  "x", "hp", "größe", "length", "json", "__proto__", "", "two words", "\"\\\n\0", "🦊é", "half\ud83e",
  "0", "7", "07", "-1", "1.5", "2147483647", "2147483648", "4294967294", "4294967295",
]
const SCALARS = [
  null, undefined, true, false, 0, -0, NaN, Infinity, -Infinity, 0.5, -0.5, -0.004, 2.5, 1.005, 0.49999999999999994,
  65536, -(2 ** 31), 2 ** 48, 2 ** 52 - 0.5, 2 ** 53 - 1, 2 ** 53, -(2 ** 63), 1e14 + 0.25, 1e21, 5e-324,
]

/** Some are words of this file, and some are not. */
const key = () => (below(3) ? oneOf(TEXTS) : `k${below(300)}`)
/** @param {number} count @param {number} depth */
const object = (count, depth) => Object.fromEntries(Array.from({ length: count }, () => [key().toWellFormed(), value(depth - 1)]))

/** @param {number} depth @returns {unknown} */
function value(depth) {
  if (depth <= 0) return oneOf([oneOf(SCALARS), key(), below(2000) - 1000, (below(2e6) - 1e6) / 997])
  const inner = value(depth - 1 - below(2))
  return oneOf([
    () => inner,
    () => [inner, value(depth - 1)].slice(below(3)),
    () => Object.assign(new Array(3), { 1: inner }),
    () => object(below(5), depth),
    () => object(below(8) ? 1 : 250, 0),
    () => Object.assign(Object.create(null), { x: inner }),
    () => ({ inner }),
  ])()
}

/** @param {any} part @returns {any[]} */
const containers = (part) => (Object(part) === part ? [part, ...Object.values(part).flatMap(containers)] : [])

/** @param {object} data */
function change(data) {
  const part = oneOf(containers(data))
  if (Array.isArray(part)) part.splice(below(3), below(2), value(2))
  else if (below(4)) Object.defineProperty(part, key().toWellFormed(), { value: value(3), enumerable: true, configurable: true })
  else delete part[oneOf(Object.keys(part))]
}

/** The state as the engine itself writes it, with the half of a surrogate pair replaced. @param {object} state */
const text = (state) => JSON.stringify(state).replaceAll("\\ud83e", "\ufffd")

export default {
  state: () => ({ turn: 0, data: {} }),
  inputs: {
    /** @param {any} room @param {unknown} _ @param {number} turn */
    change({ state }, _, turn) {
      seed = turn * 7919 + 1
      state.turn = turn
      if (turn % 10 === 0) state.data = object(8, 3)
      for (let count = 0; count < 3; count++) change(state.data)
      return state
    },
    /** @param {any} room @param {unknown} _ @param {number} first */
    fill({ state }, _, first) {
      seed = first
      state.data = object(150, 4)
      state.floats = Array(4000).fill(-1e-100 / 3)
    },
    /** @param {any} room */
    show: (room) => room.broadcast("text", text(room.state)),
  },
}
