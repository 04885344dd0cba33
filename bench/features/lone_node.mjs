// What a node without a standby spends on changing rooms: `node lone_node.mjs BINARY...`. The binaries take turns.
import { readFileSync } from "node:fs"
import { setTimeout as sleep } from "node:timers/promises"
import { Cluster } from "./support/cluster.mjs"
import { cpuTime, each, median, range } from "./support/work.mjs"

const GAMES = [
  { name: "400 turn-based rooms", rooms: 400, script: "counter.js" },
  { name: "60 ticking rooms", rooms: 60, script: "pieces.js,tick_rate=20" },
]
const TURNS = 3
const WARM_MS = 2500
const MEASURED_MS = 6000

/** @param {number} pid */
function writtenBytes(pid) {
  return Number(/^write_bytes: (\d+)/m.exec(readFileSync(`/proc/${pid}/io`, "utf8"))?.[1])
}

/** Each room has one player, who moves once a second. @param {string} binary @param {(typeof GAMES)[number]} game */
async function measure(binary, { rooms, script }) {
  const room = `game=${import.meta.dirname}/rooms/${script}`
  using cluster = await Cluster.start(binary, { rooms: [room] })
  using timers = new DisposableStack()
  await each(rooms, 20, async () => {
    const player = await cluster.player()
    await player.join({ roomType: "game", private: true })
    await sleep(Math.random() * 100)
    timers.use(setInterval(() => player.send("move"), 1000))
  })
  await sleep(WARM_MS)
  const before = writtenBytes(cluster.pids[0])
  const { ms, wallMs } = await cpuTime(cluster.pids, () => sleep(MEASURED_MS))
  return { percent: (100 * ms) / wallMs, megabytes: (writtenBytes(cluster.pids[0]) - before) / wallMs / 1000 }
}

const binaries = process.argv.slice(2)
for (const game of GAMES) {
  const turns = []
  for (const binary of range(TURNS).flatMap(() => binaries)) turns.push({ binary, ...(await measure(binary, game)) })
  for (const [binary, own] of Map.groupBy(turns, (turn) => turn.binary)) {
    const percent = median(own.map((turn) => turn.percent)).toFixed(1)
    const megabytes = median(own.map((turn) => turn.megabytes)).toFixed(2)
    console.log(`${game.name}, ${binary}: ${percent} % of a core, ${megabytes} MB/s to the disk`)
  }
}
