// Numbers a player's inputs, and decides which to send again. No timers or I/O.

/** @typedef {{ number: number, text: string, sentAt: number, isRepeated: boolean }} Entry */

/** Applied inputs are kept too, since a rollback takes them back. After one, the room takes this much at once. */
const KEPT_SECONDS = 2
/** An input that the room has not counted after this time was dropped on the way. */
const LOST_MS = 1_000
/** How far, in ticks, the room's guess of what the player saw may be off. */
const SEEN_ERROR_MAX = 0.25

export class Inputs {
  /** The last number that the room has applied. */
  #applied = 0
  #lastNumber = 0
  /** @type {Entry[]} */
  #kept = []
  /** @type {{ text: string, seen: number | undefined } | undefined} What the room takes a bare number for. */
  #implied
  #mustRepeat = false

  get unansweredCount() {
    return this.#lastNumber - this.#applied
  }

  /** The inputs that the room's last state does not include, as JSON. */
  get unanswered() {
    return this.#kept.filter(({ number }) => number > this.#applied).map(({ text }) => text)
  }

  /**
   * Returns the data of the `$step` to send.
   * @param {string} text The input as JSON. @param {number | undefined} seen @param {number} rate @param {number} now
   */
  add(text, seen, rate, now) {
    const number = ++this.#lastNumber
    if (this.#kept.push({ number, text, sentAt: now, isRepeated: false }) > rate * KEPT_SECONDS) this.#kept.shift()
    const implied = this.#implied
    // Once a second it is sent in full: the room may have this number's predecessor from the page before a reload.
    if (implied?.text === text && number % rate) {
      if (implied.seen !== undefined) implied.seen++
      if (implied.seen === seen || Math.abs((implied.seen ?? NaN) - (seen ?? NaN)) <= SEEN_ERROR_MAX) return [number]
    }
    this.#implied = { text, seen: seen === undefined ? seen : Math.round(seen * 100) / 100 }
    return [number, JSON.parse(text)].concat(this.#implied.seen ?? [])
  }

  /** The connection or the room's server was lost. The next report says what is missing. */
  interrupt() {
    this.#mustRepeat = true
  }

  /**
   * When an input was sent that a report names for the first time, unless it was sent twice.
   * @param {number} applied
   */
  sentAt(applied) {
    const entry = applied > this.#applied ? this.#kept.find(({ number }) => number === applied) : undefined
    return entry?.isRepeated ? undefined : entry?.sentAt
  }

  /**
   * Takes the room's report. Returns the data of the `$step`s to send again, or `undefined` if the kept inputs do not
   * continue the room's: after an old snapshot, or on a new page. They are then dropped.
   * @param {number} applied @param {number} waiting @param {number} now
   */
  onReport(applied, waiting, now) {
    const [received, mustRepeat] = [applied + waiting, this.#mustRepeat]
    this.#applied = applied
    this.#mustRepeat = false
    if (received === this.#lastNumber) return []
    const missing = this.#kept.filter(({ number }) => number > received)
    if (missing[0]?.number !== received + 1) {
      this.#lastNumber = received
      this.#kept = []
      this.#implied = undefined
      return undefined
    }
    if (!mustRepeat && now - missing[0].sentAt < LOST_MS) return []
    this.#implied = undefined
    for (const entry of missing) Object.assign(entry, { sentAt: now, isRepeated: true })
    return missing.map(({ number, text }) => [number, JSON.parse(text), null, true])
  }
}
