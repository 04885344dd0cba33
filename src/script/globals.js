// The globals that scripts expect, and QuickJS lacks.

const SHOWN_DEPTH_MAX = 6
/** Keeps the cost of a line low, whatever is logged. */
const SHOWN_VALUES_MAX = 500
const STACK_FRAMES = 10
/** @type {ErrorConstructor & { stackTraceLimit?: unknown, prepareStackTrace?: unknown }} A polyfill may replace the global. */
const EngineError = Error
const ALTERNATIVES = {
  setTimeout: "use room.setTimer and onTimer, which survive a crash",
  setInterval: "use onTick, or room.setTimer and onTimer",
  clearTimeout: "use room.cancelTimer",
  clearInterval: "use room.cancelTimer",
  fetch: 'use room.request("webhook", type, data), and take the response in onAnswer',
}

/** @type {[Record<string, any>, string[]][]} The engine counts each as one step, so a loop of them would run for minutes. */
const SLOW_FUNCTIONS = [
  [Array.prototype, ["sort", "toSorted", "join"]],
  [String.prototype, ["split", "normalize"]],
  [Object, ["keys", "values", "entries"]],
  [JSON, ["parse", "stringify"]],
]

/** @typedef {(level: string, text: string) => void} Log */

/** @param {Log} log @param {() => number} random @param {() => void} checkTime */
export function install(log, random, checkTime) {
  for (const [owner, names] of SLOW_FUNCTIONS) {
    for (const name of names) {
      const slow = owner[name]
      owner[name] = function (/** @type {unknown[]} */ ...values) {
        checkTime()
        return slow.apply(this, values)
      }
    }
  }
  const missing = Object.entries(ALTERNATIVES).map(([name, alternative]) => [name, () => {
    throw new TypeError(`a room has no ${name}: ${alternative}`)
  }])
  Object.assign(globalThis, Object.fromEntries(missing), { console: newConsole(log) })
  globalThis.structuredClone = (value) => clone(value, new Map())
  // Players could predict the engine's own generator from the cards that they have seen.
  Math.random = random
  // With it, a player of this name would give `scores[name] = {}` a prototype, and the state would not be plain data.
  Reflect.deleteProperty(Object.prototype, "__proto__")
}

/**
 * Defines globals that are built at their first use. A script can replace them like any other.
 * @param {string[]} names
 * @param {(name: string) => [source: string, natives: unknown]} partsOf See web/mod.rs.
 */
export function defineLazily(names, partsOf) {
  const evaluate = eval
  for (const name of names) {
    const set = (/** @type {unknown} */ value) => void Reflect.defineProperty(globalThis, name, { value, writable: true })
    /** @type {unknown} A script may keep the getter, or freeze `globalThis`. */
    let built
    const get = () => {
      const parts = !built && partsOf(name)
      if (parts) set((built = evaluate(`"use strict"; ${parts[0]}`)(parts[1])))
      return built
    }
    Object.defineProperty(globalThis, name, { get, set, configurable: true })
  }
}

/**
 * Reports each read of a missing global, until the script assigns it.
 * @param {string} name @param {(stack: string) => void} read See url_watch.rs.
 */
export function watchMissing(name, read) {
  Object.defineProperty(globalThis, name, {
    get: () => read(currentStack()),
    set(value) { Reflect.defineProperty(this, name, { value, writable: true, enumerable: true, configurable: true }) },
    configurable: true,
  })
}

/** Not in Rust, where rquickjs ignores an interrupt while it reads a stack, and fails if `Error.prototype` is frozen. */
function currentStack() {
  const { stackTraceLimit, prepareStackTrace } = EngineError
  setStackOptions(STACK_FRAMES, undefined)
  try {
    return String(new EngineError().stack)
  } finally {
    setStackOptions(stackTraceLimit, prepareStackTrace)
  }
}

/** @param {unknown} limit @param {unknown} prepare */
function setStackOptions(limit, prepare) {
  Reflect.set(EngineError, "stackTraceLimit", limit)
  Reflect.set(EngineError, "prepareStackTrace", prepare)
}

/** @param {Log} log */
function newConsole(log) {
  const [info, warn, error] = ["info", "warn", "error"].map((level) => (/** @type {unknown[]} */ ...values) => {
    log(level, values.map((value) => (typeof value === "string" ? value : show(value, [], { values: 0 }))).join(" "))
  })
  const began = new Map(), counts = new Map(), { performance } = globalThis
  const timeLog = (label = "default", /** @type {unknown[]} */ ...values) =>
    info(`${label}: ${began.has(label) ? `${(performance.now() - began.get(label)).toFixed(3)} ms` : "no such timer"}`, ...values)
  const ignore = () => {}
  return {
    info, warn, error, log: info, debug: info, dir: info, dirxml: info, table: info, group: info, groupCollapsed: info,
    groupEnd: ignore, clear: ignore, timeStamp: ignore, profile: ignore, profileEnd: ignore,
    trace: (/** @type {unknown[]} */ ...values) => info("Trace:", ...values, `\n${currentStack()}`),
    count: (label = "default") => info(`${label}: ${counts.set(label, (counts.get(label) ?? 0) + 1).get(label)}`),
    countReset: (label = "default") => void counts.delete(label),
    assert: (/** @type {unknown[]} */ ...[holds, ...values]) => void (holds || error("Assertion failed:", ...values)),
    time: (label = "default") => void began.set(label, performance.now()),
    timeLog, timeEnd: timeLog,
  }
}

/** @param {any} value @param {unknown[]} parents @param {{ values: number }} shown @returns {string} */
function show(value, parents, shown) {
  if (typeof value === "string") return JSON.stringify(value)
  if (typeof value === "function") return "[Function]"
  if (typeof value !== "object" || value === null || value instanceof Date || value instanceof RegExp) return String(value)
  if (parents.includes(value)) return "[Circular]"
  if (value instanceof Error) {
    const showsCause = value.cause !== undefined && parents.length < SHOWN_DEPTH_MAX
    return `${value}\n${value.stack}${showsCause ? `caused by ${show(value.cause, [...parents, value], shown)}` : ""}`
  }
  const isList = Symbol.iterator in value && !value.next, parts = [], path = [...parents, value]
  for (const item of isList ? value : Object.keys(value)) {
    if (++shown.values > SHOWN_VALUES_MAX || path.length > SHOWN_DEPTH_MAX) {
      parts.push("…")
      break
    }
    parts.push(isList ? show(item, path, shown) : `${item}: ${show(value[item], path, shown)}`)
  }
  const kind = Object.getPrototypeOf(value)?.constructor?.name ?? "Object"
  return `${["Object", "Array"].includes(kind) ? "" : `${kind} `}${isList ? `[${parts.join(", ")}]` : `{ ${parts.join(", ")} }`}`
}

/** @param {any} value @param {Map<unknown, unknown>} copies @returns {any} */
function clone(value, copies) {
  if (typeof value === "function" || typeof value === "symbol") throw new TypeError(`a ${typeof value} cannot be cloned`)
  if (typeof value !== "object" || value === null) return value
  if (copies.has(value)) return copies.get(value)
  const copy = shallowCopy(value)
  copies.set(value, copy)
  if (value instanceof Map) for (const [key, item] of value) copy.set(clone(key, copies), clone(item, copies))
  else if (value instanceof Set) for (const item of value) copy.add(clone(item, copies))
  else if (!ArrayBuffer.isView(value)) for (const key of Object.keys(copy)) copy[key] = clone(copy[key], copies)
  return copy
}

/**
 * A map or set is left empty.
 * @param {any} value @returns {any}
 */
function shallowCopy(value) {
  if (value instanceof Map) return new Map()
  if (value instanceof Set) return new Set()
  if (value instanceof Date) return new Date(value)
  if (value instanceof RegExp) return new RegExp(value)
  if (value instanceof Error) return new Error(value.message)
  const hasSlice = [Array.isArray(value), ArrayBuffer.isView(value), value instanceof ArrayBuffer].includes(true)
  return hasSlice ? value.slice() : { ...value }
}
