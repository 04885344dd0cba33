import { Clock } from "./clock.js"
import { Inputs } from "./inputs.js"
import { CLOCK_PING } from "../clock_ping.js"
import { preciseNow, warn } from "../runtime.js"

/** @typedef {import("roomraft").Room} Room */
/** @typedef {{ delayMs: number | "auto", tick: number, at: number }} Shown The tick that an interpolation has shown last. */

/** A room with steps has reported a tick by then. */
const FIRST_TICK_MS = 3_000
/** An interpolation that was last drawn so long before another one is no longer on the screen. */
const UNDRAWN_MS = 250

/** @type {WeakMap<object, Timeline>} */
const TIMELINES = new WeakMap()

/** What the prediction and the interpolations of one room share. */
export class Timeline {
  clock = new Clock()
  /** They outlast a prediction: those of one that has stopped may still be on their way. */
  inputs = new Inputs()
  /** @type {Set<Shown>} Of the interpolations that the player may aim at, in the order in which they were drawn. */
  targets = new Set()
  hasPrediction = false
  #room
  #warnsAt = preciseNow() + FIRST_TICK_MS

  /** @param {Room} room */
  static of(room) {
    const timeline = TIMELINES.get(room) ?? new this(room)
    TIMELINES.set(room, timeline)
    return timeline
  }

  /** @param {Room} room */
  constructor(room) {
    this.#room = room
    room.onTick((tick, rate) => this.clock.onTick(tick, rate, preciseNow()))
    // The connection or the room's server is lost, or the player is back.
    const interrupt = (/** @type {boolean} */ isRollback) => {
      this.clock.restart()
      this.inputs.interrupt(isRollback)
    }
    room.onRollback(() => interrupt(true))
    room.onStatus(() => interrupt(false))
  }

  /** The round trip that the clock counts with. A game may pass a room of its own, which has only `ping`. */
  get roundTripMs() {
    /** @type {Room & { [CLOCK_PING]?: number }} */
    const room = this.#room
    return this.clock.roundTripMs ?? (CLOCK_PING in room ? room[CLOCK_PING] : room.ping) ?? 0
  }

  /** Whether the game has chosen the adaptive delay. Only then is its rewind sized for a longer input buffer. */
  get isAdaptive() {
    return Array.from(this.targets).some(({ delayMs }) => delayMs === "auto")
  }

  /** The tick that the player aims at: that of an adaptive target on the screen, or else of the target that was drawn last. */
  get seen() {
    const drawn = Array.from(this.targets).filter(({ tick }) => tick > -Infinity).reverse()
    return (drawn.find(({ delayMs, at }) => delayMs === "auto" && drawn[0].at - at <= UNDRAWN_MS) ?? drawn[0])?.tick
  }

  /** @param {Shown} shown @param {number} tick @param {number} now */
  onDrawn(shown, tick, now) {
    shown.tick = tick
    shown.at = now
    if (this.targets.delete(shown)) this.targets.add(shown)
  }

  warnWithoutTicks() {
    if (this.clock.rate > 0 || this.#room.status !== "playing" || preciseNow() <= this.#warnsAt) return
    this.#warnsAt = Infinity
    warn("the room reports no ticks: `predict` and `interpolate` need `const STEPS: bool = true` in the room")
  }
}
