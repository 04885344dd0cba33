// The bytes of a patch in several games, beside Colyseus: `node bench/bytes/run.mjs BINARY`.
//
// A node shows each game's views to a player, with `decimals: 2` and unrounded. The figures are the same on every machine.
import { Cluster } from "../features/support/cluster.mjs"
import { Workspace } from "../features/support/workspace.mjs"
import { GAMES, viewsOf } from "./games.mjs"
import { install, patchSizes } from "./peer.mjs"

const TICKS = 300
/** Of TCP/IP and TLS. */
const HEADERS = 52 + 22

/** With the WebSocket's frame. @param {number[]} sizes */
const mean = (sizes) => sizes.reduce((sum, size) => sum + size + (size < 126 ? 2 : 4), 0) / TICKS

/** Its source names the fields, as a game's does. That shortens them on the wire. @param {string} settings */
const script = (settings) => `export default {
  settings: { patchRate: 1000, maxInputBytes: 262144, ${settings} },
  state: () => ({ view: {}, fields: "x y hue suit rank" }),
  view: (state) => state.view,
  inputs: { show({ state }, _, text) { state.view = JSON.parse(text) } },
}`

/** @param {Cluster} cluster @param {string} roomType @param {object[]} views */
async function play(cluster, roomType, [first, ...views]) {
  const player = await cluster.player()
  await player.join({ roomType, private: true })
  await player.request("show", JSON.stringify(first))
  /** @type {number[]} */
  const sizes = []
  player.onBinary = (message) => sizes.push(message.byteLength)
  for (const view of views) await player.request("show", JSON.stringify(view))
  player.close()
  return sizes
}

using workspace = new Workspace()
const library = await install(workspace.folder)
const rooms = Object.entries({ rounded: "decimals: 2", exact: "" }).map(([name, settings]) => `${name}=${workspace.write(`${name}.js`, script(settings))}`)
using nodes = await Cluster.start(process.argv[2], { rooms })
const rows = []
for (const [game, yields] of Object.entries(GAMES)) {
  const views = viewsOf(yields, TICKS)
  for (const numbers of ["rounded", "exact"]) {
    const [roomraft, colyseus] = [await play(nodes, numbers, views), patchSizes(library, views, numbers === "rounded")].map(mean)
    const ratio = (/** @type {number} */ headers) => Number(((roomraft + headers) / (colyseus + headers)).toFixed(2))
    rows.push({ game, numbers, roomraft: Math.round(roomraft), colyseus: Math.round(colyseus), ratio: ratio(0), "with headers": ratio(HEADERS) })
  }
}
console.table(rows)
