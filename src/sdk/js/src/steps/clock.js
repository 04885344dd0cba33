// Follows the room's ticks by the times at which they arrive. No timers or I/O.

/** A state that is early shows the true delay of the network, and one that is late may be an exception. */
const WEIGHT = { early: 0.2, late: 0.05, roundTrip: 0.1 }
/** Beyond this, the room has stood still. */
const STANDSTILL_MS = 1_000
/** A state that is later than this was held up, or follows a pause of the room. */
const JITTER_MS = 25
/** States that were held up arrive together. After a pause, at least so many are equally late, for so long. */
const SHIFT = { count: 3, ms: 60 }
/** The adaptive delay covers the longest wait for a state with a margin, and then falls by 5 ms a second. */
const DELAY = { minMs: 100, maxMs: 200, marginMs: 10, fall: 0.005 }
/** A longer frame makes states and inputs late on any network, until the reports of those inputs are back. */
const SLOW_FRAME = { ms: 75, afterMs: 500 }

export class Clock {
  /** Ticks a second; 0 before the first tick. */
  rate = 0
  /** @type {number | undefined} */
  roundTripMs
  /** Counts the times at which the room's ticks did not go on from the earlier ones. */
  era = 0
  adaptiveDelayMs = DELAY.minMs
  #tick = 0
  /** @type {number | undefined} When tick 0 would have arrived. */
  #originMs
  /** @type {{ sample: number, since: number, count: number } | undefined} The latest states, if they are equally late. */
  #shift
  /** @type {number | undefined} When the last frame was drawn, or else when the first tick came. */
  #frameAt
  #slowFrameAt = -Infinity

  get tickMs() {
    return 1_000 / this.rate
  }

  /** The next tick starts a new era. */
  restart() {
    this.#originMs = undefined
  }

  /** @param {number} tick @param {number} rate @param {number} now */
  onTick(tick, rate, now) {
    this.#frameAt ??= now
    const sample = now - (tick * 1_000) / rate
    const error = sample - (this.#originMs ?? Infinity)
    if (Math.abs(error) > STANDSTILL_MS || tick < this.#tick || rate !== this.rate) {
      this.#originMs = sample
      this.#shift = undefined
      this.era++
    } else if (tick > this.#tick) {
      this.#adaptDelay((tick - this.#tick) * this.tickMs, this.isPageSlow(now) ? 0 : error)
      const correction = error < 0 ? error * WEIGHT.early : Math.min(error, JITTER_MS) * WEIGHT.late
      this.#originMs = this.#hasShifted(sample, error, now) ? sample : sample - error + correction
    }
    this.#tick = tick
    this.rate = rate
  }

  /** @param {number} now @param {number} [previousAt] The frame before it. */
  onFrame(now, previousAt = this.#frameAt ?? now) {
    if (now - previousAt > SLOW_FRAME.ms) this.#slowFrameAt = now
    this.#frameAt = now
  }

  /**
   * Whether what is late now says nothing about the network.
   * @param {number} now
   */
  isPageSlow(now) {
    return now - (this.#frameAt ?? now) > SLOW_FRAME.ms || now - this.#slowFrameAt < SLOW_FRAME.afterMs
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

  /** @param {number} intervalMs @param {number} lateMs */
  #adaptDelay(intervalMs, lateMs) {
    const neededMs = Math.min(intervalMs + lateMs + DELAY.marginMs, DELAY.maxMs)
    this.adaptiveDelayMs = Math.max(this.adaptiveDelayMs - intervalMs * DELAY.fall, neededMs, DELAY.minMs)
  }

  /** @param {number} sample @param {number} lateMs @param {number} now */
  #hasShifted(sample, lateMs, now) {
    const shift = this.#shift
    if (lateMs > JITTER_MS && shift && Math.abs(sample - shift.sample) < lateMs / 3) {
      return ++shift.count >= SHIFT.count && now - shift.since >= SHIFT.ms
    }
    this.#shift = lateMs > JITTER_MS ? { sample, since: now, count: 1 } : undefined
    return false
  }
}
