// Decides when to send a heartbeat, and tells a dead connection from a slow one. No timers or I/O.
//
// A WebSocket shows nothing of a message until it is complete, and a heartbeat queues behind it. So the server announces
// large messages, and reports progress while it receives one.
//
// A check is a heartbeat with a deadline. A periodic heartbeat has none, and keeps the ping current.

/** @typedef {{ number: number, at: number, sentCount: number, uploadSeconds: number, isCheck: boolean }} Sent */

const SILENT_SECONDS = 3
/** Within the promised 5 s, also if ticks are late. */
const PERIOD_SECONDS = 4
/** The slowest supported download. */
const DOWNLOAD_BYTES_PER_SECOND = 8 * 1024
/** The slowest supported upload without progress reports, as through a proxy that buffers. */
const UPLOAD_BYTES_PER_SECOND = 32 * 1024

export class Heartbeat {
  /** Multiplies the timeout. */
  tolerance = 1
  /** @type {number | undefined} The last round trip in milliseconds. */
  ping
  /** @type {number | undefined} That of the last check that met its deadline. */
  clockPing
  /** Seconds since the last check or sign of progress. */
  age = 0
  /** @type {Sent[]} The checks whose deadline runs. */
  #pending = []
  /** @type {Sent[]} All heartbeats whose echo may still come. */
  #unanswered = []
  #lastNumber = 0
  #secondsSinceSent = 0
  /** How many messages need no further check. */
  #checkedCount = 0
  /** Whether anything arrived since the last tick or check. */
  #hasReceived = true
  /** How much longer the announced message may take. */
  #downloadSeconds = 0

  /** Whether a large message is under way, in either direction. */
  get isTransferring() {
    return this.#downloadSeconds > 0 || this.#pending[0]?.uploadSeconds > this.age
  }

  /**
   * Call once a second.
   * @param {number} lastUnconfirmed The number of the newest message that no echo has confirmed, or 0.
   * @param {number} seconds Since the last call or `$busy`: more than one on a hidden page.
   * @returns {"check" | "periodic" | "silent" | undefined}
   */
  tick(lastUnconfirmed, seconds) {
    if (this.#downloadSeconds > 0) {
      this.#downloadSeconds -= seconds
      // The server's pings queue behind the message too, so it gets no pongs.
      return "check"
    }
    this.age += seconds
    this.#secondsSinceSent += seconds
    const withoutCheck = this.#secondsSinceSent >= PERIOD_SECONDS ? "periodic" : undefined
    if (this.#pending.length) {
      if (this.age < SILENT_SECONDS * this.tolerance + this.#pending[0].uploadSeconds) return withoutCheck
      if (!this.#hasReceived) return "silent"
      // The server drops heartbeats above its rate limit.
      this.#pending = []
    }
    if (!this.#hasReceived || lastUnconfirmed > this.#checkedCount || this.ping === undefined) return "check"
    this.#hasReceived = false
    return withoutCheck
  }

  /**
   * @param {number} at
   * @param {number} sentCount How many messages were sent before this heartbeat.
   * @param {number} bytesAhead The size of those that are unconfirmed.
   * @param {boolean} isCheck
   * @returns {number} The heartbeat's number.
   */
  onSent(at, sentCount, bytesAhead, isCheck) {
    const uploadSeconds = Math.floor(bytesAhead / UPLOAD_BYTES_PER_SECOND)
    const sent = { number: ++this.#lastNumber, at, sentCount, uploadSeconds, isCheck }
    this.#unanswered.push(sent)
    this.#secondsSinceSent = 0
    if (isCheck) {
      this.#pending.push(sent)
      this.#restart()
    }
    return sent.number
  }

  /** Call for each packet except an echo. */
  onPacket() {
    this.#hasReceived = true
    this.#downloadSeconds = 0
  }

  /** @param {{ bytes?: number, receiving?: boolean }} notice The data of `$busy`. */
  onBusy({ bytes = 0, receiving }) {
    this.#downloadSeconds = Math.ceil(bytes / DOWNLOAD_BYTES_PER_SECOND)
    if (receiving) this.#restart()
  }

  /**
   * @param {number} at
   * @param {number} number
   * @returns {number} How many messages the reply confirms, counted from the connection's first.
   */
  onReply(at, number) {
    const answered = this.#unanswered.find((sent) => sent.number === number)
    // The echo of a periodic heartbeat can meet a deadline, but must not postpone the next check.
    if (!answered || answered.isCheck || this.#pending.length) this.onPacket()
    if (!answered) return 0
    this.#unanswered = this.#unanswered.filter((sent) => sent.number > answered.number)
    this.ping = at - answered.at
    // The late echo of an earlier check also shows that the server is alive.
    const check = answered.isCheck && this.#pending.shift()
    if (check) this.#checkedCount = check.sentCount
    if (check === answered) this.clockPing = this.ping
    return answered.sentCount
  }

  #restart() {
    this.age = 0
    this.#hasReceived = false
  }
}
