import { countdown } from "./countdown.js"
import { failure, RoomraftError } from "./error.js"
import { toJson } from "./json.js"
import { PACKET } from "./link.js"
import { fits, REQUEST } from "./outbox.js"

/** @typedef {import("./link.js").Link} Link */
/**
 * @typedef {object} PendingRequest
 * @property {string} type
 * @property {string} content The JSON of its type and data, from the time of the call.
 * @property {number} after The number of the send that the page has made before it.
 * @property {boolean} wasSent
 * @property {ReturnType<typeof setTimeout>} [timer] For its next sending.
 * @property {(answer: any) => void} resolve
 * @property {(error: RoomraftError) => void} reject
 */

/** All are sent at once after a reconnect, so they must fit into a burst of the server's rate limit. */
const PENDING_MAX = 100
/** After this time without an answer a request is sent again: a relay may have lost either. */
const REPEAT_MS = 2_000

/** Sends a room's requests until they are answered. The room recognises a repetition by its id. */
export class Requests {
  /** Tells these ids from those that the seat has used before a page reload. */
  #client = Math.random().toString(36).slice(2)
  #lastId = 0
  /** @type {Map<number, PendingRequest>} */
  #pending = new Map()
  #link
  #onIdle = () => {}

  /** @param {() => Link | undefined} link Returns the connection that has the seat. */
  constructor(link) {
    this.#link = link
  }

  get isIdle() {
    return !this.#pending.size
  }

  /**
   * For one caller, while some are pending.
   * @returns {Promise<void>} Resolves when each has its outcome.
   */
  untilIdle() {
    return new Promise((resolve) => (this.#onIdle = resolve))
  }

  /** @param {string} type @param {unknown} data @param {number} timeoutMs @param {number} after @returns {Promise<any>} */
  async request(type, data, timeoutMs, after) {
    if (!(timeoutMs > 0)) throw new TypeError("timeoutMs must be a positive number")
    if (this.#pending.size >= PENDING_MAX) {
      throw new RoomraftError("RATE_LIMITED", `"${type}" was not sent: ${PENDING_MAX} requests are unanswered already`)
    }
    const content = toJson({ type, data })
    const id = ++this.#lastId
    const expire = () => this.#giveUp(id, `no answer within ${timeoutMs / 1000} s`)
    const cancel = countdown(timeoutMs, expire, () => this.#link()?.heartbeat.isTransferring)
    return new Promise((resolve, reject) => {
      this.#pending.set(id, { type, content, after, wasSent: false, resolve, reject })
      this.#send(id)
    }).finally(cancel)
  }

  /** @param {{ client: string, id: number, data?: any, error?: { code: string, message: string } }} response */
  receive({ client, id, data, error }) {
    const request = client === this.#client ? this.#take(id) : undefined
    if (error) request?.reject(new RoomraftError(error.code, error.message))
    else request?.resolve(data)
  }

  /** Returns a function that repeats, once each, those that the page has made before the send with a number. */
  repeater() {
    const due = Array.from(this.#pending)
    return (number = Infinity) => {
      while (due[0]?.[1].after < number) this.#send(due.splice(0, 1)[0][0])
    }
  }

  /** @param {string} cause */
  giveUpAll(cause) {
    for (const id of this.#pending.keys()) this.#giveUp(id, cause)
  }

  /** @param {number} id */
  #send(id) {
    const [request, link] = [this.#pending.get(id), this.#link()]
    if (!request || !link || link.error) return
    const oldest = this.#pending.keys().next().value
    const content = `{"client":"${this.#client}","id":${id},"oldest":${oldest},${request.content.slice(1)}`
    const packet = `[${PACKET.message},"RoomMessage",{"type":"${REQUEST}","data":${content}}]`
    if (!fits(packet, link)) {
      return this.#giveUp(id, `it exceeds the server's message size limit of ${link.messageBytesMax} bytes`, "INVALID_REQUEST")
    }
    request.wasSent = true
    link.send(packet)
    this.#repeatLater(id, request)
  }

  /** @param {number} id @param {PendingRequest} request */
  #repeatLater(id, request) {
    const repeat = () => (this.#link()?.heartbeat.isTransferring ? this.#repeatLater(id, request) : this.#send(id))
    clearTimeout(request.timer)
    request.timer = setTimeout(repeat, REPEAT_MS)
  }

  /** @param {number} id @param {string} cause @param {string} code For a request that was never sent. */
  #giveUp(id, cause, code = "UNAVAILABLE") {
    const request = this.#take(id)
    if (!request) return
    const outcome = request.wasSent ? "may or may not have been handled" : "was not sent"
    request.reject(failure(request.wasSent ? "TIMEOUT" : code, `"${request.type}" ${outcome}: ${cause}`))
  }

  /** @param {number} id */
  #take(id) {
    const request = this.#pending.get(id)
    this.#pending.delete(id)
    clearTimeout(request?.timer)
    if (this.isIdle) this.#onIdle()
    return request
  }
}
