import { notify, subscribe } from "./handlers.js"
import { defer, warn } from "./runtime.js"

/** How many messages are kept until the first handler is added. */
const EARLY_MAX = 1_000

/** Delivers a room's messages to the page's handlers. */
export class Inbox {
  /** @type {Map<string | symbol, Set<(data: any) => void>>} */
  #handlers = new Map()
  /** @type {[string | symbol, any][] | undefined} Messages that arrived before the first handler. */
  #early = []
  #droppedCount = 0

  /** @param {string | symbol} type @param {(data: any) => void} handler */
  on(type, handler) {
    let handlers = this.#handlers.get(type)
    if (!handlers) this.#handlers.set(type, (handlers = new Set()))
    // Deferred: the page may be about to add more handlers.
    if (this.#early) defer(() => this.#flush())
    return subscribe(handlers, handler)
  }

  /** @param {string | symbol} type @param {any} data */
  deliver(type, data) {
    const handlers = this.#handlers.get(type)
    if (type === "$error" && !handlers?.size) warn(data?.message)
    if (!this.#early) return notify(handlers, data)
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

  #flush() {
    const early = this.#early
    if (!early) return
    this.#early = undefined
    for (const [type, data] of early) notify(this.#handlers.get(type), data)
    if (!this.#droppedCount) return
    this.reportLimit(`dropped the oldest ${this.#droppedCount} messages: only ${EARLY_MAX} are kept until a handler is added`)
  }
}
