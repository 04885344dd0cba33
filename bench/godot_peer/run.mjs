// What does Godot's own multiplayer cost over RoomraftPeer, beside ENet?
//
// Each player is a headless Godot at 60 frames a second: see player.gd. One node on the memory backend runs their room. The
// delay is from the host's call to a guest's, so it includes the wait for the guest's next frame. The bytes are all that
// crosses loopback, with headers, in a network namespace of its own. It prints the rows of the table in bench/README.md.
// From the repository, with `godot`, `ip` and `unshare`:
//
//   node bench/godot_peer/run.mjs BINARY [TURNS=3]
import { execFileSync, spawn, spawnSync } from "node:child_process"
import { once } from "node:events"
import { cpSync, mkdtempSync, readFileSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { createInterface } from "node:readline"
import { freeAddress } from "../support/addresses.mjs"

const SECONDS = 5
const GAMES = [{ players: 4, things: 20 }, { players: 8, things: 20 }, { players: 8, things: 100 }]
/** The node's `--packets-per-second`, or none for ENet. */
const RATES = [undefined, 200, 1000]
const [binary, turns = "3"] = process.argv.slice(2)

if (!process.env.IN_OWN_NETWORK) {
  const env = { ...process.env, IN_OWN_NETWORK: "1" }
  process.exit(spawnSync("unshare", ["--map-root-user", "--net", ...process.argv], { env, stdio: "inherit" }).status ?? 1)
}
execFileSync("ip", ["link", "set", "lo", "up"])

const folder = mkdtempSync(`${tmpdir()}/godot-peer-`)
const home = `${folder}/.home`
const env = { ...process.env, RUST_LOG: "error", GODOT_SILENCE_ROOT_WARNING: "1", XDG_CACHE_HOME: home, XDG_CONFIG_HOME: home, XDG_DATA_HOME: home }
/** @type {import("node:child_process").ChildProcess[]} */
const children = []
process.on("exit", () => {
  for (const child of children) child.kill("SIGKILL")
  rmSync(folder, { recursive: true, maxRetries: 5 })
})
cpSync("bench/godot_peer", folder, { recursive: true })
cpSync("src/sdk/godot/addons", `${folder}/addons`, { recursive: true })
execFileSync("godot", ["--headless", "--path", folder, "--import"], { env, stdio: "ignore" })

for (const game of GAMES) {
  /** @type {number[][][]} By rate and turn. */
  const results = RATES.map(() => [])
  for (let turn = 0; turn < Number(turns); turn++) {
    for (const [index, rate] of RATES.entries()) results[index].push(await measure(game, rate))
  }
  const cells = results.map((runs) => [0, 1, 2].map((figure) => Math.round(median(runs.map((run) => run[figure])))).join(", "))
  console.log(`| ${game.players}, ${game.things} | ${cells.join(" | ")} |`)
}

/**
 * @param {{ players: number, things: number }} game
 * @param {number} [rate]
 * @returns {Promise<number[]>} A guest's updates a second, their median delay in ms, and kB a second.
 */
async function measure(game, rate) {
  const address = await freeAddress()
  if (rate) {
    const addresses = ["--gateway", address, "--ops", await freeAddress()]
    await start(binary, ["node", "--adapter", "memory", "--room", "game=sync", "--packets-per-second", String(rate), ...addresses])()
  }
  const settings = { ...game, address, seconds: SECONDS, is_enet: !rate }
  const host = startPlayer({ ...settings, room: "" })
  const room = await host()
  const guests = Array.from({ length: game.players - 1 }, () => startPlayer({ ...settings, room }))
  await host()
  const bytesBefore = loopbackBytes()
  await host()
  const bytes = loopbackBytes() - bytesBefore
  const delays = (await Promise.all(guests.map((guest) => guest()))).flatMap((line) => JSON.parse(line))
  await Promise.all(children.splice(0).map((child) => child.kill("SIGKILL") && once(child, "exit")))
  return [delays.length / guests.length / SECONDS, median(delays), bytes / 1000 / SECONDS]
}

/** @param {object} settings */
function startPlayer(settings) {
  return start("godot", ["--headless", "--no-header", "--path", folder, "--", JSON.stringify(settings)])
}

/**
 * @param {string} program
 * @param {string[]} flags
 * @returns {() => Promise<string>} Reads the program's next line.
 */
function start(program, flags) {
  const child = spawn(program, flags, { env, stdio: ["ignore", "pipe", "inherit"], timeout: 60_000 })
  children.push(child)
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]()
  return async () => {
    const { value, done } = await lines.next()
    if (done) throw new Error(`${program} has ended early`)
    return value
  }
}

function loopbackBytes() {
  return Number(/lo:\s*(\d+)/.exec(readFileSync("/proc/net/dev", "utf8"))?.[1])
}

/** @param {number[]} values */
function median(values) {
  return values.sort((a, b) => a - b)[values.length >> 1]
}
