/** @typedef {() => () => void} Update Applies a state message, and returns a function that tells the page. */

/** Applies the shared state and the player's own state of one moment together, so that the page never sees only one. */
export class Moments {
  #isPairAnnounced = false
  /** @type {Update | undefined} The shared state, while the player's own is on its way. */
  #held

  /** @param {string | symbol} name A message from the server. */
  observe(name) {
    if (name === "$both") this.#isPairAnnounced = true
    if (name === "$restored") this.reset()
  }

  /** The rest of a pair will not come. A whole state follows instead. */
  reset() {
    this.#isPairAnnounced = false
    this.#held = undefined
  }

  /** @param {boolean} isOwn @param {Update} update */
  receive(isOwn, update) {
    const updates = this.#held ? [this.#held] : []
    const waits = this.#isPairAnnounced && !isOwn
    this.reset()
    if (waits) this.#held = update
    else updates.push(update)
    for (const tell of updates.map((apply) => apply())) tell()
  }
}
