// Sizes the player's input buffer at the room. Late inputs fill it, and slower steps empty it. No timers or I/O.

/** A room always lets so many inputs wait. */
const BUFFER_MIN = 2
const BUFFER_MS_MAX = 200
/** A buffer that was not needed for this long shrinks, and is gone after as long again. */
const HOLD_MS = 8_000
/** How much longer a step takes for each input too many that waits at the room. */
const SLOWDOWN = 0.05

export class Pace {
  /** How many inputs the room may keep waiting. */
  bufferMax = BUFFER_MIN
  /** The limit while the page is slow: its late inputs must not fill more than the network has needed. */
  neededCount = BUFFER_MIN
  /** How many wait within that limit, if it is above the minimum. */
  bufferedCount = 0
  /** The length of a step, in ticks. */
  stepTicks = 1
  #hasRunLow = false
  /** When late inputs last refilled a buffer that had run low. */
  #neededAt = -Infinity

  /**
   * @param {number} waiting @param {number} tickMs @param {number} now
   * @param {number} spareMs How much longer the game allows the round trip to be. Its rewind covers no more.
   * @param {boolean} isPageSlow
   */
  onReport(waiting, tickMs, now, spareMs, isPageSlow) {
    this.bufferMax = Math.max(Math.round(Math.min(BUFFER_MIN + spareMs / tickMs, BUFFER_MS_MAX / tickMs)), BUFFER_MIN)
    const mayGrow = this.bufferMax > BUFFER_MIN
    this.bufferedCount = mayGrow ? Math.min(waiting, this.bufferMax) : 0
    this.#hasRunLow = !isPageSlow && (this.#hasRunLow || waiting < BUFFER_MIN)
    // Jitter fills only the minimum.
    if (waiting > BUFFER_MIN && this.#hasRunLow) [this.#neededAt, this.#hasRunLow] = [now, false]
    const wanted = mayGrow ? Math.max(this.bufferMax * Math.min(2 - (now - this.#neededAt) / HOLD_MS, 1), 1) : 1
    this.neededCount = Math.max(Math.ceil(wanted), BUFFER_MIN)
    this.stepTicks = 1 + SLOWDOWN * Math.max(waiting - wanted, 0)
  }
}
