// Numbers a seat's messages, and keeps each until the room has handled it. No timers or I/O.

/** How many are repeated after a lost connection. With the queue, they must fit into a burst of the server's rate limit. */
export const REPEATED_MAX = 600
/** Limits what is kept for a server that reads messages and does not acknowledge them. */
const KEPT_MAX = 4_000
const KEPT_LENGTH_MAX = 8 * 1024 * 1024

/** @typedef {{ handled?: number | null, uncertain?: [first: number, last: number] }} Acknowledgement */

export class NumberedSends {
  #lastNumber = 0
  /** @type {{ number: number, packet: string }[]} */
  #kept = []

  get lastNumber() {
    return this.#lastNumber
  }

  /**
   * Returns the packet with the next number, which `keep` uses up.
   * @param {string} packet
   */
  withNumber(packet) {
    return `${packet.slice(0, -1)},${this.#lastNumber + 1}]`
  }

  /** @param {string} packet */
  keep(packet) {
    this.#kept.push({ number: ++this.#lastNumber, packet })
  }

  /**
   * Returns the packets that are uncertain.
   * @param {Acknowledgement} acknowledgement @param {number} unreadCount The connection holds that many anyway.
   */
  acknowledge(acknowledgement, unreadCount) {
    const uncertain = this.#forget(acknowledgement)
    let [count, length] = [0, 0]
    for (const { packet } of this.#kept.slice().reverse()) {
      length += packet.length
      if (count < unreadCount || (count < KEPT_MAX && length <= KEPT_LENGTH_MAX)) count++
    }
    return uncertain.concat(this.giveUp(count))
  }

  /**
   * Returns the packets that are uncertain.
   * @param {Acknowledgement} response To a join or reconnect.
   */
  onSeated(response) {
    const { handled } = response
    if (typeof handled === "number" && handled <= this.#lastNumber) return this.#forget(response)
    // With a higher number, another client has used the seat, and perhaps the same numbers.
    this.#lastNumber = handled ?? this.#lastNumber
    return this.giveUp()
  }

  /** @param {(packet: string, number: number) => boolean} transmit Returns whether it has sent the packet. */
  repeat(transmit) {
    this.#kept = this.#kept.filter(({ packet, number }) => transmit(packet, number))
  }

  /** Forgets all but the newest `keptCount` packets, and returns them. */
  giveUp(keptCount = 0) {
    return this.#kept.splice(0, this.#kept.length - keptCount).map(({ packet }) => packet)
  }

  /** @param {Acknowledgement} acknowledgement */
  #forget({ handled, uncertain: [first, last] = [0, 0] }) {
    const isUncertain = (/** @type {{ number: number }} */ { number }) => number >= first && number <= last
    const uncertain = this.#kept.filter(isUncertain).map(({ packet }) => packet)
    this.#kept = this.#kept.filter((kept) => kept.number > (handled ?? 0) && !isUncertain(kept))
    return uncertain
  }
}
