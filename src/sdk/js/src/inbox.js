import { notify, subscribe } from "./handlers.js"
import { defer, warn } from "./runtime.js"

/** How many messages are kept until the first handler is added. */
const EARLY_MAX = 1_000
const ANY_TYPE = "*"

/** Delivers a room's messages to the page's handlers. */
export class Inbox {
  /** @type {Map<string | symbol, Set<Function>>} */
  #handlers = new Map()
  /** @type {[string | symbol, any][] | undefined} Messages that arrived before the first handler. */
  #early = []
  #droppedCount = 0

  /** @param {string | symbol} type @param {Function} handler */
  on(type, handler) {
    let handlers = this.#handlers.get(type)
    if (!handlers) this.#handlers.set(type, (handlers = new Set()))
    // Deferred: the page may be about to add more handlers.
    if (this.#early) defer(() => this.#flush())
    return subscribe(handlers, handler)
  }

  /** @param {string | symbol} type @param {any} data */
  deliver(type, data) {
    if (type === "$error" && !this.#handlers.get(type)?.size) warn(data?.message)
    if (!this.#early) return this.#notify(type, data)
    if (this.#early.push([type, data]) <= EARLY_MAX) return
    this.#early.shift()
    this.#droppedCount++
  }

  /**
   * Reports a limit of the client the way the server reports its own: later, because the handler may call `send` again.
   * @param {string} message
   */
  reportLimit(message) {
    setTimeout(() => this.deliver("$error", { message }))
  }

  /** @param {string | symbol} type @param {any} data */
  #notify(type, data) {
    if (type !== ANY_TYPE) notify(this.#handlers.get(type), data)
    if (typeof type === "string") notify(this.#handlers.get(ANY_TYPE), data, type)
  }

  #flush() {
    const early = this.#early
    if (!early) return
    this.#early = undefined
    for (const [type, data] of early) this.#notify(type, data)
    if (!this.#droppedCount) return
    this.reportLimit(`dropped the oldest ${this.#droppedCount} messages: only ${EARLY_MAX} are kept until a handler is added`)
  }
}
