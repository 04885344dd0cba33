// How soon does an added node relieve an overloaded one, and what do the players notice?
//
// One Raft node on one core runs rooms of three at 20 ticks a second. Their rules then get heavy, and a second node starts on
// the other core, beside the players. These know only the first node's address, so it relays those whose room has moved.
// From the repository, with `taskset`:
//
//   node bench/overload/run.mjs BINARY [ROOMS=102] [CORES_FOR_RULES=1.1]
//
// It fails if a player loses an input, reconnects or exceeds the longest pause, or if the relief is late.
import { execFileSync, spawn } from "node:child_process"
import { once } from "node:events"
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { setTimeout as sleep } from "node:timers/promises"
import { createClient } from "../../src/gateway/web/roomraft.js"
import { freeAddress } from "../support/addresses.mjs"

const RATE = 20
const SEATS = 3
const PAUSE_MAX_MS = 750
const RELIEF_MAX_SECONDS = 20
const [binary, roomCount = "102", coresForRules = "1.1"] = process.argv.slice(2)
const folder = mkdtempSync(`${tmpdir()}/overload-`)
const [peers, gateways, ops] = await Promise.all([0, 1, 2].map(() => Promise.all([0, 1].map(freeAddress))))

/** @type {import("node:child_process").ChildProcess[]} */
const nodes = []
process.on("exit", () => {
  for (const node of nodes) node.kill("SIGKILL")
  rmSync(folder, { recursive: true, maxRetries: 5 })
})
execFileSync("taskset", ["--all-tasks", "--pid", "--cpu-list", "1", String(process.pid)])
await startNode(0)

/** @type {{ room: any, seenAt: number, pauseMs: number, sent: number, reconnects: number }[]} */
const players = []
/** @type {any[]} */
const hosts = []
while (hosts.length < Number(roomCount)) hosts.push(await join())
for (const host of hosts) for (let seat = 1; seat < SEATS; seat++) await join(host.id)
const sending = setInterval(sendInputs, 50, { turn: 0 })

const light = await watch(5)
await Promise.all(hosts.map((room) => room.request("weigh", 1000 * Number(coresForRules) / hosts.length / RATE)))
await sleep(10_000)
const overloaded = await watch(5)
await startNode(1)
const relief = await untilRelieved()
await sleep(10_000)
const relieved = await watch(5)
clearInterval(sending)

const counts = await Promise.all(players.map(({ room }) => room.request("count")))
const lostInputs = players.reduce((sum, { sent }, index) => sum + sent - counts[index], 0)
const reconnects = players.reduce((sum, player) => sum + player.reconnects, 0)
const { servers } = await (await fetch(`http://${ops[0]}/status`)).json()
const loads = servers.map((/** @type {any} */ server) => `${server.roomCount} rooms, ${server.metadata.$load?.utilisation}`)
console.log({ light, overloaded, relief, relieved, loads, lostInputs, reconnects })
const worstPauseMs = Math.max(...[overloaded, relief, relieved].map((phase) => phase.longestPauseMs))
process.exit(lostInputs || reconnects || worstPauseMs > PAUSE_MAX_MS || relief.seconds > RELIEF_MAX_SECONDS ? 1 : 0)

/** @param {number} index Also the node's core. */
async function startNode(index) {
  const addresses = ["--listen", peers[index], "--gateway", gateways[index], "--ops", ops[index]]
  const group = index === 0 ? ["--bootstrap-expect", "1"] : ["--peers", peers[0]]
  const game = ["--room", "busy=bench/overload/busy.js", "--redirect", "never", "--capacity", "4000"]
  const flags = [...game, "--server-id", `s${index}`, "--data-dir", `${folder}/${index}`, ...addresses, ...group]
  const env = { RUST_LOG: "error", ...process.env, ROOMRAFT_SECRET: "a-secret-of-this-benchmark-and-long-enough" }
  const node = spawn("taskset", ["--cpu-list", String(index), binary, "node", ...flags], { env, stdio: ["ignore", "pipe", "inherit"] })
  nodes.push(node)
  await once(node.stdout, "data")
}

/** @param {string} [roomId] Without it, the player opens a room. */
async function join(roomId) {
  const client = createClient(gateways[0])
  const room = await (roomId ? client.join(roomId) : client.joinOrCreate("busy", { private: true }))
  const player = { room, seenAt: performance.now(), pauseMs: 0, sent: 0, reconnects: 0 }
  room.onState(() => {
    player.pauseMs = Math.max(player.pauseMs, performance.now() - player.seenAt)
    player.seenAt = performance.now()
  })
  room.onStatus((/** @type {string} */ status) => (player.reconnects += Number(status === "reconnecting")))
  players.push(player)
  return room
}

/** Each player sends one input a second. @param {{ turn: number }} clock */
function sendInputs(clock) {
  for (let index = clock.turn++ % RATE; index < players.length; index += RATE) {
    players[index].sent++
    players[index].room.send("input")
  }
}

/** @param {number} seconds */
async function watch(seconds) {
  const before = hosts.map((room) => room.state.ticks)
  const began = performance.now()
  for (const player of players) player.pauseMs = 0
  await sleep(seconds * 1000)
  const passed = (performance.now() - began) / 1000
  const rates = hosts.map((room, index) => Number(((room.state.ticks - before[index]) / passed).toFixed(1))).sort((a, b) => a - b)
  const longestPauseMs = Math.round(Math.max(...players.map(({ pauseMs }) => pauseMs)))
  return { medianRate: rates[rates.length >> 1], slowestRate: rates[0], longestPauseMs }
}

/** Waits until the slowest room has 95 % of its rate for two seconds, but at most two minutes. */
async function untilRelieved() {
  const began = performance.now()
  let longestPauseMs = 0
  for (let seconds = 0; seconds < 120; seconds = (performance.now() - began) / 1000) {
    const seen = await watch(2)
    longestPauseMs = Math.max(longestPauseMs, seen.longestPauseMs)
    if (seen.slowestRate >= 0.95 * RATE) return { seconds: Math.round(seconds), longestPauseMs }
  }
  return { seconds: Infinity, longestPauseMs }
}
