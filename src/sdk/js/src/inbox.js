import { notify, subscribe } from "./handlers.js"
import { MISSED } from "./reliable.js"
import { defer, warn } from "./runtime.js"

/** @typedef {[type: string | symbol, data: any, isOfGame?: boolean, isLate?: boolean]} Waiting */

/** How many messages are kept until the first handler is added. */
const EARLY_MAX = 1_000
const ANY_TYPE = "*"
const OWN = "$own"
const ERROR = "$error"

/** Delivers a room's messages to the page's handlers. */
export class Inbox {
  /** @type {Map<string | symbol, Set<Function>>} */
  #handlers = new Map()
  /** @type {Waiting[] | undefined} Messages that wait for a handler. */
  #early = []
  #droppedCount = 0
  #hasMissed = false
  #keepsMessages

  /** @param {boolean} [keepsMessages] Whether messages wait again once the last handler is removed. */
  constructor(keepsMessages) {
    this.#keepsMessages = keepsMessages
  }

  /** Whether it has messages of the game that no handler has got. */
  get hasUndelivered() {
    return this.#hasMissed || Boolean(this.#early?.some(([, , isOfGame]) => isOfGame))
  }

  /** @param {string | number | symbol} given @param {Function} handler */
  on(given, handler) {
    const type = typeof given === "number" ? String(given) : given
    let handlers = this.#handlers.get(type)
    if (!handlers) this.#handlers.set(type, (handlers = new Set()))
    // Deferred: the page may be about to add more handlers.
    if (this.#early) defer(() => this.#flush())
    const remove = subscribe(handlers, handler)
    return () => {
      remove()
      if (this.#awaitsHandler) this.#early ??= []
    }
  }

  /**
   * @param {string | symbol} type @param {any} data
   * @param {boolean} [isOfGame] If so, `$missed` reports its loss.
   * @param {boolean} [isLate]
   */
  deliver(type, data, isOfGame, isLate) {
    if (type === ERROR && !this.#handlers.get(type)?.size) warn(data?.message)
    this.#pass(type, data, isOfGame, isLate)
  }

  /**
   * Reports a limit of the client the way the server reports its own: later, because the handler may call `send` again.
   * @param {string} message
   */
  reportLimit(message) {
    setTimeout(() => this.deliver(ERROR, { message }))
  }

  /** A handler of errors often outlives the scenes, so it does not count. */
  get #awaitsHandler() {
    return this.#keepsMessages && Array.from(this.#handlers).every(([type, handlers]) => type === ERROR || !handlers.size)
  }

  /** @param {string | symbol} type @param {any} data @param {boolean} [isOfGame] @param {boolean} [isLate] */
  #pass(type, data, isOfGame, isLate) {
    const skipsWait = type === ERROR && this.#handlers.get(type)?.size && this.#awaitsHandler
    if (!this.#early || skipsWait) return this.#notify(type, data, isLate ? [true] : [])
    // Only the latest own state waits, and it takes no message's place.
    if (type === OWN) this.#early = this.#early.filter(isMessage)
    if (this.#early.push([type, data, isOfGame, isLate]) <= EARLY_MAX || this.#early.filter(isMessage).length <= EARLY_MAX) return
    const [[, , wasOfGame]] = this.#early.splice(this.#early.findIndex(isMessage), 1)
    if (wasOfGame) this.#hasMissed = true
    this.#droppedCount++
  }

  /** @param {string | symbol} type @param {any} data @param {true[]} lateness */
  #notify(type, data, lateness) {
    if (type !== ANY_TYPE) notify(this.#handlers.get(type), data, ...lateness)
    if (typeof type === "string") notify(this.#handlers.get(ANY_TYPE), data, type, ...lateness)
  }

  #flush() {
    const early = this.#early
    if (!early) return
    const keepsWaiting = this.#awaitsHandler
    this.#early = keepsWaiting ? [] : undefined
    if (this.#hasMissed && !keepsWaiting) {
      this.#hasMissed = false
      early.unshift([MISSED, {}, true])
    }
    // A handler may remove the last one.
    for (const waiting of early) this.#pass(...waiting)
    // While messages wait, the report would push one out.
    if (this.#early || !this.#droppedCount) return
    this.reportLimit(`dropped the oldest ${this.#droppedCount} messages: only ${EARLY_MAX} are kept until a handler is added`)
    this.#droppedCount = 0
  }
}

/** @param {Waiting} waiting */
function isMessage([type]) {
  return type !== OWN
}
