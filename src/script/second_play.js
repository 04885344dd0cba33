// The engines' side of second_play.rs. The first play notes what `room` tells it, and the second is told the same.

/**
 * @typedef {object} PlayNatives See under_test.rs.
 * @property {boolean} isSecond
 * @property {() => string} randomState
 * @property {(name: string, value: unknown) => void} addOutput
 * @property {(question: string, result: string) => void} keepResult
 * @property {(question: string) => string | undefined} recallResult
 */
/** @typedef {Record<string, Function>} Host */
/** @typedef {(question: string, ask: (() => unknown) | undefined) => any} Asker */
/** @typedef {{ kind: string, parts: [step: string, value: string | number][] }[]} Graph A number is the index of an object. */

const { parse, stringify } = JSON
const READS = ["id", "key", "locked", "tick", "metadata", "timeLeft"]
const SHOWN_MAX = 80

/** @type {Record<string, any>} */
let rules
/** @type {Map<string, any[]>} The arguments of `addPlayer`. */
const seats = new Map()
/** @type {Set<string> | undefined} While the second play restarts, the players who are back. */
let returned
/** Whether the module's top level, `onRestore` or a class's `load` has drawn a random number. */
let isRebuiltByChance = false

/**
 * Returns what the node calls instead of `host`.
 * @param {Host} host @param {PlayNatives} natives
 */
export function install(host, natives) {
  const { isSecond, addOutput, randomState } = natives
  const randomStateAtStart = randomState()
  if (isSecond) {
    returned = new Set()
    for (const level of Object.keys(console)) Reflect.set(console, level, () => {})
  }
  const ask = (isSecond ? recalling : keeping)(natives)
  const output = (/** @type {string} */ name, /** @type {unknown} */ value) => (addOutput(name, value), value)
  /** @param {Function} call @param {string} name @param {unknown[]} values */
  const callRoom = (call, name, ...values) => {
    if (READS.includes(name)) return ask(`${name} ${typeof values[0] === "string" && values[0]}`, () => call(name, ...values))
    // A further save changes no match.
    if (name !== "save") addOutput(`room.${name}`, values)
    return ask(name, isSecond ? undefined : () => call(name, ...values))
  }
  return {
    ...host,
    /** @param {{ default: any }} module @param {Function} call @param {unknown[]} rest */
    load(module, call, ...rest) {
      rules = module.default
      if (isSecond && rules?.onRestore) {
        isRebuiltByChance = randomState() !== randomStateAtStart
        Reflect.set(rules, "onRestore", notingChance(rules.onRestore, randomState))
      }
      host.load(module, callRoom.bind(undefined, call), ...rest)
      for (const entry of isSecond ? /** @type {any} */ (host.table).entries.values() : []) entry.load &&= notingChance(entry.load, randomState)
    },
    /** @param {string} id @param {unknown} data @param {unknown} login @param {unknown} team @param {() => boolean} isConnected */
    addPlayer(id, data, login, team, isConnected = () => false) {
      seats.delete(id)
      seats.set(id, [id, data, login, team, isConnected])
      return host.addPlayer(id, data, login, team, () => returned?.has(id) ?? ask(`connected ${id}`, isConnected))
    },
    removePlayer: (/** @type {string} */ id) => (seats.delete(id), host.removePlayer(id)),
    leave: (/** @type {string} */ id, /** @type {string} */ reason) => (seats.delete(id), host.leave(id, reason)),
    reconnect: (/** @type {string} */ id, /** @type {unknown} */ login) => (seats.get(id)?.splice(2, 1, login), host.reconnect(id, login)),
    view: () => output("view", host.view()),
    viewFor: (/** @type {string} */ id) => output(`viewFor(${stringify(id)})`, host.viewFor(id)),
    ...checksOf(host),
  }
}

/**
 * What only second_play.rs calls.
 * @param {Host} host
 */
function checksOf(host) {
  return {
    seats: () => Array.from(seats, ([id, values]) => ({ id, arguments: values.map((value) => stringify(value) ?? null), isConnected: values[4]() })),
    /**
     * `onReconnect` may rebuild variables of the module. The first play has had no such return.
     * @param {string[]} ids
     */
    endRestart(ids) {
      const undo = rules.onReconnect && undoerOf(host.currentState())
      for (const id of ids) {
        returned?.add(id)
        host.reconnect(id, seats.get(id)?.[2])
      }
      undo?.()
      returned = undefined
    },
    isRebuiltByChance: () => isRebuiltByChance,
    stateGraph: () => stringify(graphOf(host.currentState())),
    stateDifference: (/** @type {string} */ first) => differenceOf("state", parse(first), graphOf(host.currentState())),
    /** @param {string} name @param {string} first @param {string} second */
    jsonDifference: (name, first, second) => differenceOf(name, graphOf(parse(first)), graphOf(parse(second))),
  }
}

/** @param {Function} hook @param {() => string} randomState */
function notingChance(hook, randomState) {
  return (/** @type {unknown[]} */ ...values) => {
    const before = randomState()
    const result = hook.apply(rules, values)
    isRebuiltByChance ||= randomState() !== before
    return result
  }
}

/** @param {PlayNatives} natives @returns {Asker} */
function keeping({ keepResult }) {
  return (question, ask) => {
    try {
      const result = ask?.()
      keepResult(question, stringify({ result }))
      return result
    } catch (error) {
      keepResult(question, stringify({ message: /** @type {Error} */ (error)?.message }))
      throw error
    }
  }
}

/** @param {PlayNatives} natives @returns {Asker} */
function recalling({ recallResult }) {
  return (question, ask) => {
    const kept = recallResult(question)
    if (kept === undefined) return ask?.()
    const { result, message } = parse(kept)
    if (message !== undefined) throw new TypeError(message)
    return result
  }
}

/**
 * Returns a function that puts back all that can be reached from `root`, in place.
 * @param {object} root
 */
function undoerOf(root) {
  const objects = new Set([root])
  /** @type {(() => void)[]} */
  const steps = []
  for (const object of objects) {
    const fields = Object.entries(object)
    const length = Array.isArray(object) ? object.length : undefined
    const entries = object instanceof Map || object instanceof Set ? [...object.entries()] : []
    for (const part of [...fields, ...entries].flat()) if (typeof part === "object" && part) objects.add(part)
    steps.push(() => {
      const keys = Object.keys(object)
      if (keys.length !== fields.length || keys.some((key, index) => key !== fields[index][0])) {
        for (const key of keys) Reflect.deleteProperty(object, key)
      }
      for (const [key, value] of fields) Reflect.set(object, key, value)
      if (length !== undefined) Reflect.set(object, "length", length)
      if (object instanceof Map) object.clear(), entries.forEach(([key, value]) => object.set(key, value))
      if (object instanceof Set) object.clear(), entries.forEach(([value]) => object.add(value))
    })
  }
  return () => steps.forEach((step) => step())
}

/**
 * Its first object only holds `root`.
 * @param {unknown} root @returns {Graph}
 */
function graphOf(root) {
  /** @type {Map<object, number>} */
  const indexes = new Map()
  const encoded = (/** @type {any} */ value) => {
    if (typeof value !== "object" || value === null) return textOf(value)
    if (!indexes.has(value)) indexes.set(value, indexes.size + 1)
    return /** @type {number} */ (indexes.get(value))
  }
  /** @type {Graph} */
  const graph = [{ kind: "", parts: [["", encoded(root)]] }]
  for (const object of indexes.keys()) {
    graph.push({ kind: Array.isArray(object) ? "a list" : "an object", parts: partsOf(object).map(([step, value]) => [step, encoded(value)]) })
  }
  return graph
}

/** @param {any} object @returns {[step: string, value: unknown][]} */
function partsOf(object) {
  // Its other fields may be built anew by `load`.
  const saver = Object.values(rules.classes ?? {}).find((entry) => entry.save && entry.class?.prototype === Object.getPrototypeOf(object))
  if (saver) return [["", saver.save(object)]]
  if (object instanceof Date) return [[".getTime()", object.getTime()]]
  if (object instanceof Map && [...object.keys()].every((key) => typeof key !== "object")) {
    return Array.from(object, ([key, value]) => [`.get(${textOf(key)})`, value])
  }
  if (object instanceof Map || object instanceof Set) return Array.from(/** @type {Set<unknown>} */ (object), (item, index) => [`[${index}]`, item])
  return Object.entries(object).map(([key, value]) => [/^\d+$/.test(key) ? `[${key}]` : `.${key}`, value])
}

/** @param {unknown} value */
function textOf(value) {
  if (typeof value === "function") return `the function ${value.name}`
  return typeof value === "string" ? stringify(value) : String(value)
}

/**
 * Names the shortest path at which the values differ. An object that one graph has twice may be two in the other.
 * @param {string} name @param {Graph} first @param {Graph} second
 */
function differenceOf(name, first, second) {
  const pairs = new Map([["0 0", { path: name, one: 0, other: 0 }]])
  for (const { path, one, other } of pairs.values()) {
    const parts = new Map(first[one].parts)
    const otherParts = new Map(second[other].parts)
    for (const step of new Set([...parts.keys(), ...otherParts.keys()])) {
      const value = parts.get(step)
      const otherValue = otherParts.get(step)
      const expected = described(value, first)
      const found = described(otherValue, second)
      if (expected !== found) return `${path}${step} is ${found.slice(0, SHOWN_MAX)} instead of ${expected.slice(0, SHOWN_MAX)}`
      const pair = `${value} ${otherValue}`
      if (typeof value === "number" && !pairs.has(pair)) pairs.set(pair, { path: path + step, one: value, other: Number(otherValue) })
    }
  }
  return null
}

/** @param {string | number | undefined} value @param {Graph} graph */
function described(value, graph) {
  return typeof value === "number" ? graph[value].kind : value ?? "missing"
}
