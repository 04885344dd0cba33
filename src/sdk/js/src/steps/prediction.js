import { blend, copy, gap } from "./blend.js"
import { Timeline } from "./timeline.js"
import { preciseNow, warn } from "../runtime.js"

/** @typedef {import("roomraft").Room} Room */
/** @typedef {import("roomraft/steps").PredictOptions<Room, any, any>} Options */

const AHEAD_MS = 400
/** Well within what is kept, and what the room lets wait. */
const AHEAD_MS_MAX = 1_000
/** After a longer pause of the page, the steps before it are left out. */
const CATCH_UP_MS = 250
/** The time in which a correction fades to a third. */
const FADE_MS = 80
/** How much longer a step takes for each input beyond the first that waits at the room. */
const SLOWDOWN = 0.05
/** A room with steps has reported a tick by then. */
const FIRST_TICK_MS = 3_000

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
  #waitingCount = 0
  #warnsAt = preciseNow() + FIRST_TICK_MS
  /** @type {(() => void)[]} */
  #stops

  /** @param {Room} room @param {Options} options */
  constructor(room, options) {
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

  get isStalled() {
    const aheadMs = Math.min(this.#options.aheadMs ?? AHEAD_MS, AHEAD_MS_MAX)
    return this.#inputs.unansweredCount >= Math.max((aheadMs * this.#timeline.clock.rate) / 1_000, 1)
  }

  value() {
    if (this.#advancedAt !== undefined) {
      const now = preciseNow()
      const stepMs = this.#timeline.clock.tickMs * (1 + SLOWDOWN * Math.max(this.#waitingCount - 1, 0))
      this.#phase += Math.min(now - this.#advancedAt, Math.max(CATCH_UP_MS, stepMs)) / stepMs
      this.#advancedAt = now
      while (this.#phase >= 1) {
        this.#phase--
        this.#step(now)
      }
    } else if (this.#timeline.clock.rate === 0 && this.#room.status === "playing" && preciseNow() > this.#warnsAt) {
      this.#warnsAt = Infinity
      warn("the room reports no ticks: `predict` needs `const STEPS: bool = true` in the room")
    }
    return blend(this.#shown, this.#shownBefore, 1 - this.#phase, this.#options)
  }

  stop() {
    for (const stop of this.#stops.splice(0)) stop()
    this.#advancedAt = undefined
  }

  /** @param {number} now */
  #step(now) {
    const { clock } = this.#timeline
    this.#shownBefore = this.#shown
    if (!this.isStalled) {
      const text = JSON.stringify(this.#options.input(copy(this.#predicted)) ?? null)
      this.#room.send("$step", this.#inputs.add(text, this.#timeline.seen, clock.rate, now))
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
    const predicted = this.#inputs.unanswered.reduce((value, text) => this.#apply(value, text), state)
    this.correctedBy += gap(predicted, this.#predicted, this.#options)
    this.#predicted = predicted
    if (!repeats || this.#advancedAt === undefined) this.#shown = this.#shownBefore = predicted
    this.#waitingCount = waiting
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
