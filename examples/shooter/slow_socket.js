// Not the game: a WebSocket that is far from its server, so that you can feel the delay on one machine.

/** @param {() => number} roundTripMs */
export function slowSocket(roundTripMs) {
  return class {
    /** @type {Record<string, Promise<void>>} The last thing on its way in each direction. */
    #last = { up: Promise.resolve(), down: Promise.resolve() }
    #socket

    /** @param {string} url */
    constructor(url) {
      this.#socket = Object.assign(new WebSocket(url), { binaryType: "arraybuffer" })
      for (const type of ["open", "message", "error", "close"]) {
        const tell = (/** @type {Event} */ event) => /** @type {any} */ (this)[`on${type}`]?.(event)
        // The handshakes of TCP and HTTP take a round trip each.
        this.#socket.addEventListener(type, (event) => this.#delay("down", type === "open" ? 2 : 0.5, () => tell(event)))
      }
    }

    /** @param {string} text */
    send(text) {
      this.#delay("up", 0.5, () => this.#socket.readyState === WebSocket.OPEN && this.#socket.send(text))
    }

    close() {
      this.#delay("up", 0.5, () => this.#socket.close())
    }

    /** @param {string} direction @param {number} trips @param {() => void} act */
    #delay(direction, trips, act) {
      const due = new Promise((resolve) => setTimeout(resolve, roundTripMs() * trips))
      this.#last[direction] = Promise.all([due, this.#last[direction]]).then(act).catch(console.error)
    }
  }
}
