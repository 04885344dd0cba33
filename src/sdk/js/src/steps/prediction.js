import { toJson } from "../json.js"
import { blend, gap } from "./blend.js"
import { Pace } from "./pace.js"
import { copy } from "./snapshot.js"
import { Timeline } from "./timeline.js"
import { Unsmoothed } from "./unsmoothed.js"
import { preciseNow } from "../runtime.js"
import { keepWritable } from "../stores.js"

/** @typedef {import("roomraft").Room} Room */
/** @typedef {import("roomraft/steps").PredictOptions<Room, any, any>} Options */

const AHEAD_MS = 400
/** Well within what is kept, and what the room lets wait. */
const AHEAD_MS_MAX = 1_000
/** After a longer pause of the page, the steps before it are left out. */
const CATCH_UP_MS = 250
/** The time in which a correction fades to a third. */
const FADE_MS = 80
/** `aheadMs` exceeds the longest round trip that a game allows by this. */
const AHEAD_MARGIN_MS = 100

/** The player's own part of the state, with the inputs that the room has not answered yet. */
export class Prediction {
  correctedBy = 0
  #room
  #options
  #timeline
  #inputs
  /** @type {any} */
  #predicted
  /** @type {any} What is drawn at the end of this step: it follows the prediction smoothly. */
  #shown
  /** @type {any} The same at its start. */
  #shownBefore
  /** How much of this step has passed. The first one is due at once. */
  #phase = 1
  /** @type {number | undefined} Unset before the first tick, and after `stop`. */
  #advancedAt
  #pace = new Pace()
  #unsmoothed = new Unsmoothed()
  /** @type {(() => void)[]} */
  #stops

  /** @param {Room} room @param {Options} options */
  constructor(room, options) {
    keepWritable(this, ["correctedBy"])
    this.#room = room
    this.#options = options
    this.#timeline = Timeline.of(room)
    this.#inputs = this.#timeline.inputs
    if (this.#timeline.hasPrediction) throw new TypeError("this room has a prediction already: stop that one first")
    this.#predicted = this.#shown = this.#shownBefore = copy(options.read(room))
    this.#timeline.hasPrediction = true
    this.#stops = [
      room.onTick((_tick, _rate, applied = 0, waiting = 0, heldMs) => this.#reconcile(applied, waiting, heldMs)),
      () => (this.#timeline.hasPrediction = false),
    ]
  }

  get [Symbol.toStringTag]() {
    return "Prediction"
  }

  get isStalled() {
    const aheadCount = this.#inputs.unansweredCount - this.#pace.bufferedCount
    return aheadCount >= Math.max((this.#aheadMs() * this.#timeline.clock.rate) / 1_000, 1)
  }

  value() {
    if (this.#advancedAt !== undefined) {
      const [{ clock }, now] = [this.#timeline, preciseNow()]
      const stepMs = clock.tickMs * this.#pace.stepTicks
      clock.onFrame(now, this.#advancedAt)
      const bufferMax = clock.isPageSlow(now) ? this.#pace.neededCount : this.#pace.bufferMax
      this.#phase += Math.min(now - this.#advancedAt, Math.max(CATCH_UP_MS, stepMs)) / stepMs
      this.#advancedAt = now
      while (this.#phase >= 1) {
        this.#phase--
        this.#step(now, bufferMax)
      }
    }
    this.#timeline.warnWithoutTicks()
    return blend(this.#shown, this.#shownBefore, 1 - this.#phase, this.#options)
  }

  stop() {
    for (const stop of this.#stops.splice(0)) stop()
    this.#advancedAt = undefined
  }

  #aheadMs() {
    return Math.min(this.#options.aheadMs ?? AHEAD_MS, AHEAD_MS_MAX)
  }

  /** @param {number} now @param {number} bufferMax */
  #step(now, bufferMax) {
    const { clock } = this.#timeline
    this.#shownBefore = this.#shown
    if (!this.isStalled) {
      const text = toJson(this.#options.input(copy(this.#predicted)) ?? null)
      this.#room.send("$step", this.#inputs.add(text, this.#timeline.seen, clock.rate, now, bufferMax))
      this.#predicted = this.#apply(this.#predicted, text)
      this.#shown = this.#apply(this.#shown, text)
    }
    this.#shown = blend(this.#predicted, this.#shown, Math.exp(-clock.tickMs / FADE_MS), this.#options)
  }

  /** @param {number} applied @param {number} waiting @param {number | undefined} heldMs */
  #reconcile(applied, waiting, heldMs) {
    const [now, sentAt] = [preciseNow(), this.#inputs.sentAt(applied)]
    if (sentAt !== undefined && heldMs !== undefined) this.#timeline.clock.onRoundTrip(Math.max(now - sentAt - heldMs, 0))
    const repeats = this.#inputs.onReport(applied, waiting, now)
    for (const data of repeats ?? []) this.#room.send("$step", data)
    const state = copy(this.#options.read(this.#room))
    this.#unsmoothed.check(state, this.#options)
    const predicted = this.#inputs.unanswered.reduce((value, text) => this.#apply(value, text), state)
    this.correctedBy += gap(predicted, this.#predicted, this.#options)
    this.#predicted = predicted
    if (!repeats || this.#advancedAt === undefined) this.#shown = this.#shownBefore = predicted
    const { tickMs } = this.#timeline.clock
    const spareMs = this.#timeline.isAdaptive ? this.#aheadMs() - AHEAD_MARGIN_MS - this.#timeline.roundTripMs : 0
    this.#pace.onReport(waiting, tickMs, now, spareMs, this.#timeline.clock.isPageSlow(now))
    this.#advancedAt ??= now
  }

  /** @param {any} value @param {string} text An input as JSON. */
  #apply(value, text) {
    if (value === undefined || value === null || text === "null") return value
    const next = this.#options.step(copy(value), JSON.parse(text))
    if (next === undefined) throw new TypeError("`step` must return the new value")
    return next
  }
}
