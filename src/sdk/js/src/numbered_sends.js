// Numbers a seat's messages, and keeps each until the room has handled it. No timers or I/O.

/** How many are repeated after a lost connection. With the queue, they must fit into a burst of the server's rate limit. */
export const REPEATED_MAX = 600
/** Limits what is kept for a server that reads messages and does not acknowledge them. */
const KEPT_MAX = 4_000
const KEPT_LENGTH_MAX = 8 * 1024 * 1024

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
   * Returns the packets that are given up.
   * @param {number | undefined} handled @param {number} unreadCount The connection holds that many anyway.
   */
  onEcho(handled, unreadCount) {
    this.#acknowledge(handled ?? 0)
    let [count, length] = [0, 0]
    for (const { packet } of this.#kept.slice().reverse()) {
      length += packet.length
      if (count < unreadCount || (count < KEPT_MAX && length <= KEPT_LENGTH_MAX)) count++
    }
    return this.giveUp(count)
  }

  /**
   * Returns the packets of which the room cannot say whether it has handled them.
   * @param {number | null | undefined} handled From the response to a join or reconnect.
   */
  onSeated(handled) {
    if (typeof handled !== "number") return this.giveUp()
    // Another client has used the seat, and perhaps the same numbers.
    const uncertain = handled > this.#lastNumber ? this.giveUp() : []
    this.#lastNumber = Math.max(this.#lastNumber, handled)
    this.#acknowledge(handled)
    return uncertain
  }

  /** @param {(packet: string) => boolean} transmit Returns whether it has sent the packet. */
  repeat(transmit) {
    this.#kept = this.#kept.filter(({ packet }) => transmit(packet))
  }

  /** Forgets all but the newest `keptCount` packets, and returns them. */
  giveUp(keptCount = 0) {
    return this.#kept.splice(0, this.#kept.length - keptCount).map(({ packet }) => packet)
  }

  /** @param {number} handled */
  #acknowledge(handled) {
    this.#kept = this.#kept.filter(({ number }) => number > handled)
  }
}
