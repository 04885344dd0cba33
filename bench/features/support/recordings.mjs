// What a node sends to a player of rooms/world.js. Each client is timed on the same messages, without a network.
import { Cluster } from "./cluster.mjs"
import { until } from "./work.mjs"

/**
 * @typedef {object} Recording
 * @property {string} shape "list" or "map".
 * @property {string} change What each patch does.
 * @property {number} size The number of things.
 * @property {ArrayBuffer[]} messages The whole state, and then the patches.
 */

const SIZES = [100, 10_000]
const PATCHES = 6

/** @type {Promise<Recording[]> | undefined} */
let recorded

/** They are made once for all groups. @param {string} binary */
export function recordings(binary) {
  return (recorded ??= recordAll(binary))
}

/** For a program in another language. The messages are in Base64. @param {string} binary */
export async function recordingsAsJson(binary) {
  return JSON.stringify(await recordings(binary), (_, part) => (part instanceof ArrayBuffer ? new Uint8Array(part).toBase64() : part))
}

/** Reads the figures that such a program has printed, one JSON object a line. @param {string} output */
export function figuresIn(output) {
  return output.trim().split("\n").map((line) => /** @type {import("../run.mjs").Figure} */ (JSON.parse(line)))
}

/** @param {string} binary */
async function recordAll(binary) {
  const rooms = [`world=${import.meta.dirname}/../rooms/world.js`]
  using cluster = await Cluster.start(binary, { rooms, flags: ["--room-snapshot-bytes-max", "16000000"] })
  const all = []
  for (const shape of ["list", "map"]) {
    for (const change of ["all move", "ten move", "a tenth is replaced"]) {
      for (const size of SIZES) all.push(await record(await cluster.player(), { shape, change, size, messages: [] }))
    }
  }
  return all
}

/** @param {import("./player.mjs").Player} player @param {Recording} recording */
async function record(player, recording) {
  const { shape, change, size, messages } = recording
  player.onBinary = (message) => messages.push(message)
  await player.join({ roomType: "world", private: true, options: { shape, size } })
  await until("the state", () => messages.length > 0)
  while (messages.length <= PATCHES) await player.request(change)
  await player.leave()
  return recording
}
