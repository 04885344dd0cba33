// Decides when to send a heartbeat, and tells a dead connection from a slow one. No timers or I/O.
//
// A WebSocket shows nothing of a message until it is complete, and a heartbeat queues behind it. So the server announces
// large messages, and reports progress while it receives one.

const SILENT_SECONDS = 3
/** The slowest supported download. */
const DOWNLOAD_BYTES_PER_SECOND = 8 * 1024
/** The slowest supported upload without progress reports: to an older server, or through a proxy that buffers. */
const UPLOAD_BYTES_PER_SECOND = 32 * 1024

export class Heartbeat {
  /** Multiplies the timeout. */
  tolerance = 1
  /** @type {number | undefined} The last round trip in milliseconds. */
  ping
  /** Seconds since the last heartbeat or sign of progress. */
  age = 0
  /** @type {{ at: number, sentCount: number, uploadSeconds: number }[]} Unanswered heartbeats. */
  #pending = []
  /** Whether anything arrived since the last tick or heartbeat. */
  #hasReceived = true
  /** How much longer the announced message may take. */
  #downloadSeconds = 0

  /** Whether a large message is under way, in either direction. */
  get isTransferring() {
    return this.#downloadSeconds > 0 || this.#pending[0]?.uploadSeconds > this.age
  }

  /**
   * Call once a second.
   * @param {boolean} hasUnconfirmed Whether messages wait for the confirmation that a heartbeat's reply gives.
   * @param {number} seconds Since the last call or `$busy`: more than one on a hidden page.
   * @returns {"send" | "silent" | undefined}
   */
  tick(hasUnconfirmed, seconds) {
    if (this.#downloadSeconds > 0) {
      this.#downloadSeconds -= seconds
      // The server's pings queue behind the message too, so it gets no pongs.
      return "send"
    }
    this.age += seconds
    if (this.#pending.length) {
      if (this.age < SILENT_SECONDS * this.tolerance + this.#pending[0].uploadSeconds) return
      if (!this.#hasReceived) return "silent"
      // The server drops heartbeats above its rate limit.
      this.#pending = []
    }
    if (!this.#hasReceived || hasUnconfirmed || this.ping === undefined) return "send"
    this.#hasReceived = false
  }

  /**
   * @param {number} at
   * @param {number} sentCount How many messages were sent before this heartbeat.
   * @param {number} bytesAhead The size of those that are unconfirmed.
   */
  onSent(at, sentCount, bytesAhead) {
    this.#pending.push({ at, sentCount, uploadSeconds: Math.floor(bytesAhead / UPLOAD_BYTES_PER_SECOND) })
    this.#restart()
  }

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
   * @returns {number} How many messages the reply confirms, counted from the connection's first.
   */
  onReply(at) {
    const heartbeat = this.#pending.shift()
    if (heartbeat) this.ping = at - heartbeat.at
    return heartbeat?.sentCount ?? 0
  }

  #restart() {
    this.age = 0
    this.#hasReceived = false
  }
}
