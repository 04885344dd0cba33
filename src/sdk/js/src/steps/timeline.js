import { Clock } from "./clock.js"
import { preciseNow } from "../runtime.js"

/** @typedef {import("roomraft").Room} Room */

/** @type {WeakMap<object, Timeline>} */
const TIMELINES = new WeakMap()

/** What the prediction and the interpolations of one room share. */
export class Timeline {
  clock = new Clock()
  /** @type {number | undefined} The tick that an interpolation has shown last. */
  seen
  hasPrediction = false

  /** @param {Room} room */
  static of(room) {
    const timeline = TIMELINES.get(room) ?? new Timeline(room)
    TIMELINES.set(room, timeline)
    return timeline
  }

  /** @param {Room} room */
  constructor(room) {
    room.onTick((tick, rate) => this.clock.onTick(tick, rate, preciseNow()))
    onInterruption(room, () => this.clock.restart())
  }
}

/**
 * Calls `handler` when the connection or the room's server is lost, and when the player is back.
 * @param {Room} room @param {() => void} handler
 */
export function onInterruption(room, handler) {
  const stops = [room.onRollback(handler), room.onStatus(handler)]
  return () => stops.forEach((stop) => stop())
}
