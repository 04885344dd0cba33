// How many results a second does examples/ranked carry, and what does a sleeping profile take?
//
// Three Raft nodes run the built example with default settings. Each guest creates its profile, plays, and leaves for good.
// The time runs until the board has every result. From the repository, after `npm install` and `npm run build` in the example:
//
//   node bench/ranked/run.mjs BINARY [GUESTS=2000] [AT_ONCE=40] [DUELS_EACH=1]
import { spawn } from "node:child_process"
import { once } from "node:events"
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { createInterface } from "node:readline"
import { setTimeout as sleep } from "node:timers/promises"
import { freeAddress } from "../support/addresses.mjs"

const KEY = "a-secret-of-this-benchmark-and-long-enough"
const ROOMS = ["duel", "profile", "board"].map((type) => `${type}=examples/ranked/dist/rooms/${type}.js`).join(";")
const [binary, guests = "2000", atOnce = "40", duelsEach = "1"] = process.argv.slice(2)
const folder = mkdtempSync(`${tmpdir()}/ranked-`)
const [peers, gateways, ops] = await Promise.all([0, 1, 2].map(() => Promise.all([0, 1, 2].map(freeAddress))))

const nodes = [0, 1, 2].map(startNode)
process.on("exit", () => {
  for (const node of nodes) node.kill("SIGKILL")
  rmSync(folder, { recursive: true, maxRetries: 5 })
})
await Promise.all(nodes.map((node) => once(node.stdout, "data")))

const began = performance.now()
const { profile, ...played } = await play()
const backlogAtEnd = await waitingRequests()
while ((await waitingRequests()) > 0) await sleep(50)
const seconds = (performance.now() - began) / 1000
while (!(await get(`/room?id=${profile}`)).room.isAsleep) await sleep(50)
const { store, problems } = await get("/status")
const { duels } = JSON.parse((await exported("board:main")).saved.state.json)
const snapshotBytes = JSON.stringify((await exported(profile)).saved).length
console.log({ ...played, onBoard: duels, seconds, perSecond: duels / seconds, backlogAtEnd, snapshotBytes, storeBytes: store.bytes, problems })
process.exit()

async function play() {
  const bots = spawn("node", ["bench/ranked/bots.mjs", atOnce, duelsEach, ...gateways], { stdio: ["pipe", "pipe", "inherit"] })
  const seen = new Set()
  const figures = { errors: 0, longestSearchMs: 0, longestPauseMs: 0, profile: "" }
  let last = performance.now()
  for await (const line of createInterface({ input: bots.stdout })) {
    const { error, duel, winner, searchMs } = JSON.parse(line)
    if (error) {
      if (figures.errors++ === 0) console.error(error)
      continue
    }
    figures.longestSearchMs = Math.max(figures.longestSearchMs, searchMs)
    figures.longestPauseMs = Math.max(figures.longestPauseMs, Math.round(performance.now() - last))
    figures.profile = `profile:${winner}`
    last = performance.now()
    if (2 * seen.add(duel).size >= Number(guests) * Number(duelsEach)) bots.stdin.end()
  }
  return { seen: seen.size, ...figures }
}

/** @param {number} index */
function startNode(index) {
  const addresses = ["--listen", peers[index], "--gateway", gateways[index], "--ops", ops[index], "--peers", peers.join()]
  const flags = ["--guests", "--room", ROOMS, "--server-id", `s${index}`, "--data-dir", `${folder}/${index}`, ...addresses]
  const env = { RUST_LOG: "error", ...process.env, ROOMRAFT_SECRET: KEY, ROOMRAFT_OPS_TOKEN: `ops-${KEY}` }
  return spawn(binary, ["node", ...flags], { env, stdio: ["ignore", "pipe", "inherit"] })
}

/** @param {string} path @param {string} method @returns {Promise<any>} */
async function get(path, method = "GET") {
  return (await fetch(`http://${ops[0]}${path}`, { method, headers: { authorization: `Bearer ops-${KEY}` } })).json()
}

/** @param {string} room */
function exported(room) {
  return get(`/admin/export?id=${room}`, "POST")
}

/** @returns {Promise<number>} */
async function waitingRequests() {
  return (await get("/services")).services["roomraft/rooms"]?.waiting ?? 0
}
