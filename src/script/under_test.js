// Gives a script the time of its test, and can record its calls, which src/sdk/js/testing/replay.js repeats.

/**
 * @typedef {object} TestNatives See under_test.rs.
 * @property {() => number} now
 * @property {() => void} countHook
 * @property {(call: string) => void} [record]
 * @property {() => string} randomState
 */
/** @typedef {Record<string, Function>} Host */

const { stringify } = JSON
/** @type {string[]} What the running call has got from the node, as JSON: `[result]`, or `[null, message]` for an exception. */
let results = []

/**
 * Returns what the node calls instead of `host`.
 * @param {Host} host @param {TestNatives} natives
 */
export function install(host, natives) {
  replaceDate(natives.now)
  const counted = {
    ...host,
    /** @param {unknown[]} values */
    hook(...values) {
      natives.countHook()
      return host.hook(...values)
    },
  }
  return natives.record ? { ...recorded(counted, natives), noteRejection: host.noteRejection, table: host.table } : counted
}

/** @param {() => number} now */
function replaceDate(now) {
  const EngineDate = Date
  EngineDate.now = now
  globalThis.Date = EngineDate.prototype.constructor = new Proxy(EngineDate, {
    construct: (_, values, target) => Reflect.construct(EngineDate, values.length > 0 ? values : [now()], target),
    apply: () => String(new EngineDate(now())),
  })
}

/** @param {Host} host @param {TestNatives} natives */
function recorded(host, { now, record, randomState }) {
  // The script's top level runs between now and `load`.
  const stateAtStart = randomState()
  const { timeOrigin } = globalThis.performance
  return Object.fromEntries(Object.entries(host).map(([name, run]) => [name, (/** @type {unknown[]} */ ...values) => {
    const isLoad = name === "load"
    // Before the call, which may change its arguments. The first argument of `load` is the script.
    const given = values.map((value, index) => (typeof value === "function" ? null : listOf(isLoad && index === 0 ? undefined : value)))
    const start = stringify({ name, given, now: now(), timeOrigin, randomState: isLoad ? stateAtStart : randomState() })
    results = []
    try {
      return run(...values.map((value) => (typeof value === "function" ? withResultsRecorded(value) : value)))
    } finally {
      record?.(`${start},[${results}],${stringify(textOf(host.currentState()))}`)
    }
  }]))
}

/** @param {Function} source */
function withResultsRecorded(source) {
  return (/** @type {unknown[]} */ ...values) => {
    try {
      const result = source(...values)
      results.push(stringify(listOf(result)))
      return result
    } catch (error) {
      results.push(stringify([null, /** @type {Error} */ (error).message]))
      throw error
    }
  }
}

/**
 * JSON has no `undefined`.
 * @param {unknown} value
 */
function listOf(value) {
  return value === undefined ? [] : [value]
}

/**
 * Returns null for a state that JSON cannot replace.
 * @param {unknown} state
 */
function textOf(state) {
  try {
    return stringify(state, function (key, value) {
      const isPlain = Object(this[key]) !== this[key] || [Object.prototype, Array.prototype].includes(Object.getPrototypeOf(this[key]))
      if (!isPlain) throw new TypeError(key)
      return value
    })
  } catch {
    return null
  }
}
