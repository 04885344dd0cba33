// Follows the room's ticks by the times at which they arrive. No timers or I/O.

/** A state that is early shows the true delay of the network, and one that is late may be an exception. */
const WEIGHT = { early: 0.2, late: 0.05, roundTrip: 0.1 }
/** Beyond this, the room has stood still. */
const STANDSTILL_MS = 1_000

export class Clock {
  /** Ticks a second; 0 before the first tick. */
  rate = 0
  /** @type {number | undefined} */
  roundTripMs
  /** Counts the times at which the room's ticks did not go on from the earlier ones. */
  era = 0
  #tick = 0
  /** @type {number | undefined} When tick 0 would have arrived. */
  #originMs

  get tickMs() {
    return 1_000 / this.rate
  }

  /** The next tick starts a new era. */
  restart() {
    this.#originMs = undefined
  }

  /** @param {number} tick @param {number} rate @param {number} now */
  onTick(tick, rate, now) {
    const sample = now - (tick * 1_000) / rate
    const error = sample - (this.#originMs ?? Infinity)
    if (Math.abs(error) > STANDSTILL_MS || tick < this.#tick || rate !== this.rate) {
      this.#originMs = sample
      this.era++
    } else if (tick > this.#tick) {
      this.#originMs = sample - error * (1 - (error < 0 ? WEIGHT.early : WEIGHT.late))
    }
    this.#tick = tick
    this.rate = rate
  }

  /** @param {number} ms */
  onRoundTrip(ms) {
    const before = this.roundTripMs ?? ms
    this.roundTripMs = before + (ms - before) * WEIGHT.roundTrip
  }

  /**
   * The tick, with a fraction, whose state arrives at this time; `undefined` before the first of an era.
   * @param {number} time
   */
  arriving(time) {
    return this.#originMs === undefined ? undefined : (time - this.#originMs) / this.tickMs
  }
}
