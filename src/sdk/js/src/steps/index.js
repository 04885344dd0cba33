import { Interpolation } from "./interpolation.js"
import { Prediction } from "./prediction.js"
import { copy } from "./snapshot.js"
import { Timeline } from "./timeline.js"
import { preciseNow } from "../runtime.js"

/** @typedef {import("roomraft").Room} Room */
/** @typedef {import("roomraft/steps").PredictOptions<any, any, any>} PredictOptions */

/** @param {Room} room @param {PredictOptions} options @returns {import("roomraft/steps").Prediction<any>} */
export function predict(room, options) {
  return new Prediction(room, options)
}

/**
 * @param {Room} room @param {(room: Room) => any} read @param {import("roomraft/steps").InterpolateOptions} [options]
 * @returns {import("roomraft/steps").Interpolation<any>}
 */
export function interpolate(room, read, options = {}) {
  return new Interpolation(room, read, options)
}

/** @param {Room} room @returns {import("roomraft/steps").ServerClock} */
export function serverClock(room) {
  const timeline = Timeline.of(room)
  const { clock } = timeline
  const roundTripMs = () => clock.roundTripMs ?? room.ping
  return { roundTripMs, tick: () => clock.arriving(preciseNow() + timeline.roundTripMs / 2) }
}

/** @param {any[]} trace @param {Pick<PredictOptions, "read" | "step"> & { tolerance?: number }} options */
export function checkSteps(trace, { read, step, tolerance = 1e-9 }) {
  if (!(trace.length > 1)) throw new Error("the trace has no steps")
  for (let number = 1; number < trace.length; number++) {
    const [before, { input }] = [read(trace[number - 1]), trace[number]]
    const found = difference(copy(step(copy(before), copy(input))), read(trace[number]), tolerance, "value")
    if (found) throw new Error(`step ${number}, with ${JSON.stringify(input)} from ${JSON.stringify(before)}: ${found}`)
  }
}

/** @param {any} here @param {any} there @param {number} tolerance @param {string} path @returns {string | undefined} */
function difference(here, there, tolerance, path) {
  if (Object(here) === here && Object(there) === there) {
    const keys = Object.keys({ ...here, ...there })
    return keys.map((key) => difference(here[key], there[key], tolerance, `${path}.${key}`)).find(Boolean)
  }
  const isClose = typeof here === "number" && typeof there === "number" && Math.abs(here - there) <= tolerance
  if (isClose || (here ?? null) === (there ?? null)) return undefined
  return `${path} is ${JSON.stringify(here)} here, and ${JSON.stringify(there)} on the server`
}
