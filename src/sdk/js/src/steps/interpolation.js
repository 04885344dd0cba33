import { blend, copy } from "./blend.js"
import { Timeline } from "./timeline.js"
import { preciseNow } from "../runtime.js"

/** @typedef {import("roomraft").Room} Room */

const DELAY_MS = 100
/** A page that draws nothing keeps no more than the delay and this. */
const SPARE_MS = 1_000

/** A part of the state as it was a moment ago, between the two states around that moment. */
export class Interpolation {
  /** @type {{ tick: number, value: any }[]} Oldest first, and never empty. */
  #frames
  /** The tick that was shown last. Time does not go back within an era. */
  #shownTick = -Infinity
  #era = -1
  #timeline
  #options
  #delayMs
  #stop

  /** @param {Room} room @param {(room: Room) => any} read @param {import("roomraft/steps").InterpolateOptions} options */
  constructor(room, read, options) {
    this.#timeline = Timeline.of(room)
    this.#options = options
    this.#delayMs = options.delayMs ?? DELAY_MS
    this.#frames = [{ tick: -Infinity, value: copy(read(room)) }]
    this.#stop = room.onTick((tick) => this.#add(tick, copy(read(room))))
  }

  value() {
    const frames = this.#frames
    const newest = frames[frames.length - 1].tick
    const due = this.#timeline.clock.arriving(preciseNow() - this.#delayMs)
    // It never guesses what comes after the newest state.
    if (due !== undefined) this.#shownTick = Math.max(this.#shownTick, Math.min(due, newest))
    if (this.#shownTick > -Infinity) this.#timeline.seen = this.#shownTick
    return this.#valueAt(this.#shownTick)
  }

  stop() {
    this.#stop()
    this.#timeline.seen = undefined
  }

  /** @param {number} tick */
  #valueAt(tick) {
    const frames = this.#frames
    while (frames[1]?.tick <= tick) frames.shift()
    const [before, after] = frames
    if (!after || tick <= before.tick) return before.value
    return blend(before.value, after.value, (tick - before.tick) / (after.tick - before.tick), this.#options)
  }

  /** @param {number} tick @param {any} value */
  #add(tick, value) {
    const { era, tickMs } = this.#timeline.clock
    if (era !== this.#era) {
      // What is on the screen glides to the first state of the new era.
      const shown = this.#valueAt(this.#shownTick)
      this.#shownTick = tick - this.#delayMs / tickMs
      this.#frames = [{ tick: this.#shownTick, value: shown }]
      this.#era = era
    }
    const oldest = tick - (this.#delayMs + SPARE_MS) / tickMs
    this.#frames = this.#frames.filter((frame) => frame.tick >= oldest && frame.tick < tick).concat({ tick, value })
  }
}
