import { Clock } from "./clock.js"
import { Inputs } from "./inputs.js"
import { preciseNow } from "../runtime.js"

/** @typedef {import("roomraft").Room} Room */

/** @type {WeakMap<object, Timeline>} */
const TIMELINES = new WeakMap()

/** What the prediction and the interpolations of one room share. */
export class Timeline {
  clock = new Clock()
  /** They outlast a prediction: those of one that has stopped may still be on their way. */
  inputs = new Inputs()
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
    // The connection or the room's server is lost, or the player is back.
    const interrupt = () => {
      this.clock.restart()
      this.inputs.interrupt()
    }
    room.onRollback(interrupt)
    room.onStatus(interrupt)
  }
}
