import { blend } from "./blend.js"
import { snapshot } from "./snapshot.js"
import { Timeline } from "./timeline.js"
import { Unsmoothed } from "./unsmoothed.js"
import { notify } from "../handlers.js"
import { preciseNow } from "../runtime.js"

/** @typedef {import("roomraft").Room} Room */

const DELAY_MS = 100
/** A page that draws nothing keeps no more than the delay and this. */
const SPARE_MS = 1_000
/** With an adaptive delay, things keep moving for so long after the newest state. */
const BRIDGE_MS = 80
/** When the delay grows, time runs at this speed instead of standing still. */
const SPEED_MIN = 0.75

/** A part of the state as it was a moment ago, between the two states around that moment. */
export class Interpolation {
  /** @type {{ tick: number, value: any, isState?: boolean }[]} Oldest first, and never empty. */
  #frames
  /** The tick to show. Time does not go back within an era. */
  #tick = -Infinity
  #advancedAt = 0
  #era = -1
  /** @type {{ tick: number, handler: () => void }[]} */
  #waiting = []
  /** @type {import("./timeline.js").Shown} */
  #shown
  #unsmoothed = new Unsmoothed()
  #timeline
  #options
  #read
  /** @type {(() => void) | undefined} */
  #stop

  /** @param {Room} room @param {(room: Room) => any} read @param {import("roomraft/steps").InterpolateOptions} options */
  constructor(room, read, options) {
    this.#timeline = Timeline.of(room)
    this.#options = options
    /** @type {any} */
    let latest
    this.#read = () => (latest = snapshot(read(room), latest))
    this.#frames = [{ tick: -Infinity, value: this.#read() }]
    this.#shown = { delayMs: options.delayMs ?? DELAY_MS, tick: -Infinity, at: 0 }
    if (options.isTarget ?? true) this.#timeline.targets.add(this.#shown)
    this.#stop = room.onTick((tick) => this.#add(tick, this.#read()))
  }

  get [Symbol.toStringTag]() {
    return "Interpolation"
  }

  value() {
    const [{ clock }, now] = [this.#timeline, preciseNow()]
    clock.onFrame(now)
    this.#timeline.warnWithoutTicks()
    if (clock.rate === 0 && this.#stop) this.#frames[0].value = this.#read()
    const due = clock.arriving(now - this.#delayMs())
    if (due !== undefined) {
      const least = this.#tick + (SPEED_MIN * (now - this.#advancedAt)) / clock.tickMs
      const most = this.#newestTick() + (this.#shown.delayMs === "auto" ? BRIDGE_MS / clock.tickMs : 0)
      this.#tick = Math.min(Math.max(due, least), most)
    }
    this.#advancedAt = now
    this.#timeline.onDrawn(this.#shown, this.#tick, now)
    this.#release(this.#tick)
    return this.#valueAt(this.#tick)
  }

  /** @param {() => void} handler */
  whenShown(handler) {
    if (!this.#stop) return
    this.#waiting.push({ tick: this.#newestTick(), handler })
    this.#release(this.#tick)
  }

  stop() {
    this.#stop?.()
    this.#stop = undefined
    this.#waiting = []
    this.#timeline.targets.delete(this.#shown)
  }

  #delayMs() {
    const { delayMs } = this.#shown
    return delayMs === "auto" ? this.#timeline.clock.adaptiveDelayMs : delayMs
  }

  #newestTick() {
    return this.#frames[this.#frames.length - 1].tick
  }

  /** @param {number} tick */
  #release(tick) {
    while (this.#waiting[0]?.tick <= tick) notify([this.#waiting.splice(0, 1)[0].handler])
  }

  /** @param {number} tick */
  #valueAt(tick) {
    const frames = this.#frames
    while (frames.length > 2 && frames[1].tick <= tick) frames.shift()
    const [before, after] = frames
    if (!after || tick <= before.tick) return before.value
    const part = (tick - before.tick) / (after.tick - before.tick)
    if (part < 1) return blend(before.value, after.value, part, this.#options)
    return part > 1 && before.isState ? blend(after.value, before.value, 1 - part, this.#options) : after.value
  }

  /** @param {number} tick @param {any} value */
  #add(tick, value) {
    this.#unsmoothed.check(value, this.#options)
    const { era, tickMs } = this.#timeline.clock
    if (era !== this.#era) {
      // What is on the screen glides to the first state of the new era.
      const shown = this.#valueAt(this.#tick)
      this.#tick = tick - this.#delayMs() / tickMs
      this.#advancedAt = preciseNow()
      this.#frames = [{ tick: this.#tick, value: shown }]
      this.#era = era
      for (const waiting of this.#waiting) waiting.tick = -Infinity
    }
    const oldest = tick - (this.#delayMs() + SPARE_MS) / tickMs
    this.#frames = this.#frames.filter((frame) => frame.tick >= oldest && frame.tick < tick).concat({ tick, value, isState: true })
    this.#release(oldest)
  }
}
