// Four players for each rate of loss and each delay run evenly, and draw each other 60 times a second. See main.rs.
import { createRequire } from "node:module"
import { setTimeout as sleep } from "node:timers/promises"
import { parseArgs } from "node:util"

const [SERVER, PLAYERS, FRAME_MS, PX_PER_MS, WARM_UP_MS] = ["10.77.0.1:3000", 4, 1_000 / 60, 0.3, 3_000]
const { values: options } = parseArgs({ options: { seconds: { type: "string" } }, strict: false })
// Node's own class cannot choose its local address.
const Socket = createRequire(new URL("../../.config/package.json", import.meta.url))("ws")
const download = async (name) => (await fetch(`http://${SERVER}/${name}`)).text()
const load = async (name) => import(`data:text/javascript,${encodeURIComponent(await download(name))}`)
const [{ Client }, { interpolate, predict }] = await Promise.all(["roomraft.js", "roomraft-steps.js"].map(load))
const delays = (await download("roomraft-steps.d.ts")).includes('"auto"') ? [100, "auto"] : [100]

async function join(percent, delayMs) {
  class WebSocket extends Socket {
    constructor(url) {
      super(url, { localAddress: `10.77.0.1${percent}` })
    }
  }
  const room = await new Client(`ws://${SERVER}`, { WebSocket }).joinOrCreate("race", { metadata: { percent, delayMs } })
  const read = () => ({ x: room.state.runners[room.playerId]?.x ?? 0 })
  return { room, me: predict(room, { read, step: ({ x }) => ({ x: x + 10 }), input: () => ({ dx: 1 }) }) }
}

/** Returns a function that draws a frame, and returns its measurements. */
function watch({ room }, other, delayMs) {
  const read = ({ state }) => ({ x: state.runners[other.room.playerId]?.x, train: { x: state.train.x } })
  const view = interpolate(room, read, { delayMs })
  // When the train's start would have arrived, by each of the latest states. The earliest was not held up.
  let [starts, before] = [[]]
  room.onTick(() => (starts = [...starts.slice(-30), performance.now() - room.state.train.x / PX_PER_MS]))
  return () => {
    const { x, train } = view.value()
    const isFrozen = x === before
    before = x
    return {
      "frozen frames, %": isFrozen ? 100 : 0,
      "delay of states, ms": performance.now() - Math.min(...starts) - train.x / PX_PER_MS,
      "screen to screen, ms": (other.me.value().x - x) / PX_PER_MS,
    }
  }
}

const rows = []
for (const percent of [0, 1, 3]) {
  for (const delayMs of delays) {
    const players = []
    while (players.length < PLAYERS) players.push(await join(percent, delayMs))
    const screens = players.map((player, index) => watch(player, players.at(index - 1), delayMs))
    rows.push({ name: `${percent} % loss, delayMs ${delayMs}`, screens, frames: [] })
  }
}
const start = performance.now() + WARM_UP_MS
const end = start + 1_000 * Number(options.seconds ?? (options.quick ? 30 : 120))
while (performance.now() < end) {
  for (const { screens, frames } of rows) {
    const drawn = screens.map((draw) => draw())
    if (performance.now() > start) frames.push(...drawn)
  }
  await sleep(FRAME_MS + 2 - ((performance.now() + 2) % FRAME_MS))
}
for (const { name, frames } of rows) {
  for (const unit of Object.keys(frames[0])) {
    const ours = Number((frames.reduce((sum, frame) => sum + frame[unit], 0) / frames.length).toFixed(2))
    console.log(options.json ? JSON.stringify({ bench: "packet_loss", case: name, ours, unit }) : `${name}: ${unit}: ${ours}`)
  }
}
process.exit()
