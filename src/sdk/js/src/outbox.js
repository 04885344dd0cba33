import { toJson } from "./json.js"
import { PACKET, STEP_TYPE, totalLength } from "./link.js"
import { NumberedSends, REPEATED_MAX } from "./numbered_sends.js"
import { utf8Length } from "./utf8.js"

/** @typedef {import("roomraft").Message} Message */
/** @typedef {import("./link.js").Link} Link */
/** @typedef {import("./numbered_sends.js").Acknowledgement} Acknowledgement */

export const REQUEST = "$request"
/** The queue is sent at once, so it must fit into a burst of the server's rate limit. */
const QUEUED_MAX = 200
const QUEUED_KIB_MAX = 64

/** Sends a room's messages, queues them while there is no connection, and repeats those that the room has not handled. */
export class Outbox {
  /** @type {string[]} */
  #queue = []
  #numbered = new NumberedSends()
  /** Whether the room counts the messages of the current connection. */
  #isCounted = false
  #hasReportedOverflow = false
  #reportLimit

  /** @param {(message: string) => void} reportLimit */
  constructor(reportLimit) {
    this.#reportLimit = reportLimit
  }

  /** @param {Message} message @param {Link} [link] @returns {boolean} Whether it was accepted. */
  send(message, link) {
    if (message.type === STEP_TYPE) return link?.sendStep(message.data) ?? false
    const packet = toJson([PACKET.message, "RoomMessage", message])
    return link ? this.#sendFirst(packet, message.type, link) : this.#enqueue(packet)
  }

  /**
   * Sends what the room lacks. Returns the packets that are uncertain.
   * @param {Acknowledgement} response To a join or reconnect.
   * @param {Link | undefined} link None if the seat has ended.
   * @param {(number: number) => void} before Gets the number of each message before that is sent.
   */
  resume(response, link, before) {
    const uncertain = this.#numbered.onSeated(response)
    if (!link) return uncertain
    this.#isCounted = response.handled !== undefined
    this.#numbered.repeat((packet, number) => {
      before(number)
      return this.#transmit(packet, link)
    })
    let number = this.lastNumber
    for (const packet of this.drain()) {
      before(++number)
      this.#sendFirst(packet, toMessages([packet])[0].type, link)
    }
    return uncertain
  }

  /**
   * Returns the packets that are uncertain.
   * @param {Acknowledgement} acknowledgement @param {Link} link
   */
  acknowledge(acknowledgement, link) {
    return this.#numbered.acknowledge(acknowledgement, link.unconfirmed.length)
  }

  /**
   * Returns the packets that are uncertain.
   * @param {Link} link
   */
  onClosed({ unconfirmed, hasLeft, hasRejectedPacket }) {
    const wasCounted = this.#isCounted
    this.#isCounted = false
    if (!wasCounted) return unconfirmed
    // A rejected packet would end the next connection too.
    const givenUp = this.#numbered.giveUp(hasLeft || hasRejectedPacket ? 0 : REPEATED_MAX)
    return hasLeft ? unconfirmed : givenUp
  }

  get lastNumber() {
    return this.#numbered.lastNumber
  }

  /** The number that the latest message has, or will get. */
  get position() {
    return this.lastNumber + this.#queue.length
  }

  /** Returns the packets that were sent and not acknowledged. */
  giveUp() {
    return this.#numbered.giveUp()
  }

  drain() {
    this.#hasReportedOverflow = false
    return this.#queue.splice(0)
  }

  /** @param {string} packet @param {string} type @param {Link} link */
  #sendFirst(packet, type, link) {
    if (!this.#isCounted || type === REQUEST) return this.#transmit(packet, link)
    const numbered = this.#numbered.withNumber(packet)
    const isSent = this.#transmit(numbered, link)
    if (isSent) this.#numbered.keep(numbered)
    return isSent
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
