// The JavaScript client with its defaults, by the number of things in the state.
import { interpolate } from "../../../src/gateway/web/roomraft-steps.js"
import { recordings } from "../support/recordings.mjs"
import { replay } from "../support/replay.mjs"
import { ownTime, settled } from "../support/work.mjs"

/** @typedef {import("roomraft").Room} Room */

/** @type {import("../run.mjs").Group} */
export default async function* (binary) {
  for (const { shape, change, size, messages } of await recordings(binary)) {
    /** @param {string} feature @param {() => Promise<number>} turn */
    const figure = async (feature, turn, via = "JavaScript") => ({ feature, via, size, cost: await settled(turn, 100) })
    if (change === "all move") yield figure(`whole state, ${shape}`, () => patchCost([messages[0], messages[0]]))
    yield figure(`patch, ${shape}, ${change}`, () => patchCost(messages))
    if (!change.endsWith("move")) continue
    yield figure(`frame, ${shape}, ${change}`, () => frameCost(messages, interpolated))
    yield figure(`frame, ${shape}, ${change}`, () => frameCost(messages, mixedByHand), "a loop by hand")
  }
}

/** @param {ArrayBuffer[]} messages */
async function patchCost([state, ...patches]) {
  await using client = await replay(state)
  return (await ownTime(() => patches.forEach(client.give))) / patches.length
}

/**
 * On virtual time, with 30 ticks and 60 frames a second. The patches are not counted.
 * @param {ArrayBuffer[]} messages @param {(room: Room) => () => unknown} start Returns the function that draws.
 */
async function frameCost([state, ...patches], start) {
  await using client = await replay(state)
  let [now, ms] = [performance.now(), 0]
  using clock = new DisposableStack()
  performance.now = () => now
  clock.defer(() => Reflect.deleteProperty(performance, "now"))
  const draw = start(client.room)
  for (const [tick, patch] of patches.entries()) {
    client.give(patch)
    ms += await ownTime(() => {
      client.give(`[3,"$tick",[${tick + 1},30]]`)
      for (let frame = 0; frame < 2; frame++, now += 1000 / 60) draw()
    })
  }
  return ms / patches.length / 2
}

/** The short delay puts nearly every frame of a recording between two of its states. @param {Room} room */
function interpolated(room) {
  const shown = interpolate(room, ({ state }) => state.things, { delayMs: 25 })
  return () => shown.value()
}

/** @param {Room} room */
function mixedByHand(room) {
  let [before, after] = [room.state.things, room.state.things]
  room.onTick(() => ([before, after] = [after, room.state.things]))
  const mix = (/** @type {any} */ one, /** @type {any} */ other) => ({ ...one, x: (one.x + other.x) / 2, y: (one.y + other.y) / 2 })
  return () => {
    if (Array.isArray(before)) return before.map((thing, index) => mix(thing, after[index]))
    /** @type {Record<string, unknown>} */
    const mixed = {}
    for (const id in before) mixed[id] = mix(before[id], after[id])
    return mixed
  }
}
