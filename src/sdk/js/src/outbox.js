import { PACKET, STEP_TYPE, totalLength } from "./link.js"
import { utf8Length } from "./utf8.js"

/** @typedef {import("roomraft").Message} Message */
/** @typedef {import("./link.js").Link} Link */

export const REQUEST = "$request"
/** The queue is sent at once, so it must fit into a burst of the server's rate limit. */
const QUEUED_MAX = 200
const QUEUED_KIB_MAX = 64

/** Sends a room's messages, and queues them while there is no connection. */
export class Outbox {
  /** @type {string[]} */
  #queue = []
  #hasReportedOverflow = false
  #reportLimit

  /** @param {(message: string) => void} reportLimit */
  constructor(reportLimit) {
    this.#reportLimit = reportLimit
  }

  /** @param {Message} message @param {Link} [link] @returns {boolean} Whether it was accepted. */
  send(message, link) {
    if (message.type === STEP_TYPE) return link?.sendStep(message.data) ?? false
    const packet = JSON.stringify([PACKET.message, "RoomMessage", message])
    return link ? this.#transmit(packet, link) : this.#enqueue(packet)
  }

  /** @param {Link} link */
  flush(link) {
    for (const packet of this.drain()) this.#transmit(packet, link)
  }

  drain() {
    this.#hasReportedOverflow = false
    return this.#queue.splice(0)
  }

  /** @param {string} packet @param {Link} link */
  #transmit(packet, link) {
    if (fits(packet, link)) {
      link.send(packet)
      return true
    }
    // The server would close the connection, and lose the following messages too.
    const [{ type }] = toMessages([packet])
    this.#reportLimit(`"${type}" was not sent: it exceeds the server's message size limit of ${link.messageBytesMax} bytes`)
    return false
  }

  /** @param {string} packet */
  #enqueue(packet) {
    if (this.#queue.length < QUEUED_MAX && totalLength(this.#queue) + packet.length <= QUEUED_KIB_MAX * 1024) {
      this.#queue.push(packet)
      return true
    }
    if (!this.#hasReportedOverflow) {
      this.#reportLimit(`a message was not sent: the reconnect queue holds ${QUEUED_MAX} messages and ${QUEUED_KIB_MAX} KiB`)
    }
    this.#hasReportedOverflow = true
    return false
  }
}

/** @param {string} packet @param {Link} link */
export function fits(packet, { messageBytesMax }) {
  // A UTF-16 unit takes at most three bytes, so most packets need no counting here.
  return packet.length * 3 <= messageBytesMax || utf8Length(packet) <= messageBytesMax
}

/**
 * Requests and steps are sent again, so they are never uncertain.
 * @param {Message[]} messages
 */
export function withoutRequests(messages) {
  return messages.filter(({ type }) => type !== REQUEST && type !== STEP_TYPE)
}

/** @param {string[]} packets @returns {Message[]} */
export function toMessages(packets) {
  return packets.map((packet) => JSON.parse(packet)[2])
}
