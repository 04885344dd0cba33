// Gives a script its `room` and its players. The server calls the exported functions.
import { addFields, adopt, counterpartsOf, sampleOf } from "roomraft:defaults"
import { revive } from "roomraft:revive"
import { newTable } from "roomraft:table"

/** @typedef {Record<string, any>} Data */
/** @typedef {import("roomraft:revive").Notes | null} Notes */

const NO_ASYNC = "hooks cannot be async: use room.setTimer to wait, and room.request to reach a backend"

/** @type {Data} The script's default export. */
let rules
/** @type {(name: string, ...values: unknown[]) => any} See calls.rs. */
let call
/** @type {Data} */
let state = {}
/** Filled by `load`. The server calls its functions too. */
export const table = /** @type {ReturnType<typeof newTable>} */ ({})
/** @type {Map<string, Player>} */
const players = new Map()
/** @type {readonly Player[] | undefined} */
let playerList
/** @type {WeakMap<Player, Data | null>} */
const logins = new WeakMap()
/** @type {Set<Promise<unknown>>} */
const unhandled = new Set()

/** A class, so that a player with its login cannot get into the state or into a message by mistake. */
class Player {
  #isConnected
  #isWatching

  /** @param {string} id @param {unknown} data @param {number | null} team @param {() => boolean} isConnected */
  constructor(id, data, team, isConnected, isWatching = false) {
    this.id = id
    this.data = frozen(data ?? {})
    this.team = team ?? undefined
    this.#isConnected = isConnected
    this.#isWatching = isWatching
    Object.freeze(this)
  }

  get login() { return logins.get(this) ?? undefined }
  get connected() { return this.#isConnected() }
  get watching() { return this.#isWatching }
}

const METHODS = ["send", "lock", "unlock", "setMetadata", "setTimer", "cancelTimer", "timeLeft", "save", "sendToRoom", "sendToService", "request"]

// Frozen, because a property that a script adds would not be saved.
const room = Object.freeze({
  get state() { return state },
  set state(next) { state = stateFrom("room.state must be", next) },
  get players() { return (playerList ??= Object.freeze([...players.values()])) },
  get id() { return call("id") },
  get key() { return call("key") },
  get locked() { return call("locked") },
  get tick() { return call("tick") },
  get metadata() { return frozen(call("metadata")) },
  ...Object.fromEntries(METHODS.map((name) => [name, (/** @type {unknown[]} */ ...values) => call(name, ...values)])),
  /** @param {unknown} type @param {unknown} data @param {Data} options @param {unknown[]} more */
  broadcast(type, data, options = {}, ...more) {
    // A mistake here would show the message to the player who must not see it.
    if (more.length > 0 || kindOf(options) !== "object" || Object.keys(options).some((key) => key !== "except")) {
      throw new TypeError("room.broadcast: the third argument must be { except: playerId }")
    }
    call("broadcast", type, data, options.except ?? "")
  },
  kick: (/** @type {unknown} */ id, reason = "kicked") => call("kick", id, reason),
  dispose: (reason = "the room has ended") => call("dispose", reason),
  refuse,
})

/** @param {Data} module @param {typeof call} callServer */
export function load(module, callServer) {
  if (module.default === undefined) throw new TypeError("there is no default export")
  if (kindOf(module.default) !== "object") throw new TypeError("the default export must be a plain object with hooks")
  rules = module.default
  call = callServer
  Object.assign(table, newTable({ classes: objectPart("classes"), constants: objectPart("constants"), counters: objectPart("counters") }))
}

/** The kind of each part and input, the settings, and the top-level names of the state. */
export function outline() {
  const kinds = (/** @type {Data} */ parts) =>
    Object.fromEntries(Object.entries(parts).map(([name, part]) => [name, part === undefined ? part : kindOf(part)]))
  if (kindOf(rules.state) === "function") state = newState()
  const classes = [...table.entries].filter(([, entry]) => !entry.load).map(([name]) => name)
  return { parts: kinds(rules), inputs: kinds(rules.inputs ?? {}), settings: objectPart("settings"), fields: Object.keys(state), classes }
}

/** @param {string} name */
export function classFields(name) {
  const sample = sampleOf(/** @type {Data} */ (table.entries.get(name)))
  return Array.isArray(sample) ? [] : Object.keys(sample)
}

/**
 * Only for an engine that no room uses.
 * @param {string} name
 */
export function hidesFields(name) {
  const entry = /** @type {Data} */ (table.entries.get(name))
  let isKey = false
  /** @param {Data} prototype @param {string} method */
  const watch = (prototype, method) => {
    const own = prototype[method]
    prototype[method] = function (/** @type {unknown} */ key, /** @type {unknown} */ value) {
      isKey ||= Object.getPrototypeOf(key) === entry.Class.prototype
      return own.call(this, key, value)
    }
    return () => (prototype[method] = own)
  }
  const undo = [watch(WeakMap.prototype, "set"), watch(WeakSet.prototype, "add")]
  try {
    sampleOf(entry)
  } catch {
    // Private members are made before the body of the constructor runs.
  }
  undo.forEach((one) => one())
  return isKey
}

/** @param {string} key @param {string} id @param {Data | null} login */
export function checkCreate(key, id, login) {
  resultOf("checkCreate", rules.checkCreate({ key, refuse }, { id, login: login ?? undefined }))
}

/** @param {unknown} options */
export function create(options) {
  state = newState()
  hook("onCreate", options ?? {})
}

/** @param {number} version @param {Data} saved @param {Notes} notes */
export function upgrade(version, saved, notes) {
  table.setCounters(revive(saved, notes, table, room).counters)
  state = stateFrom("upgrade must return", rules.upgrade(version, saved))
}

/**
 * @param {Data} saved @param {string[]} known The names that `state()` had when the room was saved.
 * @param {Notes} notes @param {Record<string, string[]>} fields Those of each class in this release.
 */
export function restore(saved, known, notes, fields) {
  const { counters, instances } = revive(saved, notes, table, room)
  state = saved
  table.setCounters(counters)
  const sample = newState()
  const added = Object.fromEntries(Object.entries(sample).filter(([name]) => !known.includes(name) && !Object.hasOwn(state, name)))
  // What is built in vain must not use up ids, or count as alive.
  if (Object.keys(added).length === 0) table.setCounters(counters)
  else adopt(added, counterpartsOf(sample, state))
  Object.assign(state, added)
  for (const [name, all] of instances) {
    const newFields = (fields[name] ?? []).filter((field) => !notes?.fields[name]?.includes(field))
    const before = table.changedCounters() ?? {}
    if (!addFields(name, /** @type {Data} */ (table.entries.get(name)), all, newFields)) table.setCounters(before)
  }
  hook("onRestore")
}

/** @param {string} id @param {unknown} data @param {Data | null} login @param {number | null} team @param {() => boolean} isConnected */
export function addPlayer(id, data, login, team, isConnected) {
  removePlayer(id)
  const player = new Player(id, data, team, isConnected)
  players.set(id, player)
  logins.set(player, frozen(login))
}

/** @param {string} id @param {unknown} data @param {Data | null} login */
export function checkSpectator(id, data, login) {
  const spectator = new Player(id, data, null, () => true, true)
  logins.set(spectator, frozen(login))
  hook("checkJoin", spectator)
}

/** @param {string} id */
export function removePlayer(id) {
  players.delete(id)
  playerList = undefined
}

/** @param {string} id @param {Data | null} login */
export function reconnect(id, login) {
  logins.set(/** @type {Player} */ (players.get(id)), frozen(login))
  playerHook("onReconnect", id)
}

/** @param {string} id @param {string} reason */
export function leave(id, reason) {
  const player = players.get(id)
  removePlayer(id)
  hook("onLeave", player, reason)
}

/** @param {string} id @param {string} type @param {unknown} data */
export function input(id, type, data) {
  const { inputs = {} } = rules
  // As in Rust, the case of the first letter does not matter: a client's enum may have `Play` for `play`.
  const small = (/** @type {string} */ text) => text.charAt(0).toLowerCase() + text.slice(1)
  const name = Object.hasOwn(inputs, type) ? type : Object.keys(inputs).find((known) => small(known) === small(type))
  if (name === undefined) {
    return refuse(`there is no input ${JSON.stringify(type.slice(0, 64))}, only: ${Object.keys(inputs).join(", ") || "none"}`)
  }
  return resultOf("", inputs[name](room, players.get(id), data))
}

/** @param {string} id @param {unknown} data @param {number} seen @param {boolean} isRepeated */
export function step(id, data, seen, isRepeated) {
  hook("onStep", players.get(id), data, { seen, isRepeated })
}

/** @param {string} name @param {string} id @param {unknown[]} values */
export function playerHook(name, id, ...values) {
  hook(name, players.get(id), ...values)
}

/** @param {string} name @param {unknown[]} values */
export function hook(name, ...values) {
  return resultOf(name, rules[name]?.(room, ...values))
}

export const currentState = () => state
export const view = () => (rules.view ? rules.view(state) : state)
export const viewFor = (/** @type {string} */ id) => rules.viewFor(state, id)

/**
 * Logs the error of an async function that a hook has called, unless the script handles it.
 * @param {Promise<unknown>} promise @param {unknown} reason @param {boolean} isHandled
 */
export function noteRejection(promise, reason, isHandled) {
  if (isHandled) return void unhandled.delete(promise)
  unhandled.add(promise)
  Promise.resolve().then(() => unhandled.delete(promise) && console.error("a promise was rejected:", reason))
}

/** @param {unknown} text @returns {never} */
function refuse(text = "refused") {
  throw Object.assign(new Error(String(text)), { name: "roomraft.Refusal" })
}

/** @param {string} name @param {unknown} result */
function resultOf(name, result) {
  if (result instanceof Promise) throw new TypeError(NO_ASYNC)
  // Its author would not expect that the player gets in.
  if (result === false && name.startsWith("check")) throw new TypeError(`${name} has returned false: call room.refuse(text)`)
  return result
}

/**
 * The node refuses a part that is no object.
 * @param {string} name @returns {Data}
 */
function objectPart(name) {
  return kindOf(rules[name]) === "object" ? rules[name] : {}
}

function newState() {
  return rules.state ? stateFrom("state() must return", rules.state()) : {}
}

/** @param {string} demand @param {any} value @returns {Data} */
function stateFrom(demand, value) {
  const isInstance = () => kindOf(value) === "other" && value && !Array.isArray(value) && table.classOf(Object.getPrototypeOf(value))?.form === "instance"
  if (kindOf(value) !== "object" && !isInstance()) throw new TypeError(`${demand} a plain object, or an instance of \`classes\` without \`save\``)
  if (table.constantName(value)) throw new TypeError(`${demand} a new object, not one of \`constants\``)
  return value
}

/** @param {unknown} value */
function kindOf(value) {
  if (typeof value === "function") return value.constructor === Function ? "function" : "async"
  const isPlain = typeof value === "object" && value !== null && [Object.prototype, null].includes(Object.getPrototypeOf(value))
  return isPlain ? "object" : "other"
}

/** @template T @param {T} value @returns {T} */
function frozen(value) {
  if (typeof value !== "object" || value === null) return value
  for (const part of Object.values(value)) frozen(part)
  return Object.freeze(value)
}
