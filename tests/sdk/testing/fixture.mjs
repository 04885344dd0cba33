// Scripts in a temporary folder, and real nodes. The tests need this build of `roomraft` in the PATH.
import { execFile, spawn } from "node:child_process"
import { once } from "node:events"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { createInterface } from "node:readline"
import { setTimeout as sleep } from "node:timers/promises"
import { promisify } from "node:util"
import { testGame } from "../../../src/gateway/web/roomraft-testing.js"

export const KIT = new URL("../../../src/gateway/web/roomraft-testing.js", import.meta.url).href
export const folder = mkdtempSync(`${tmpdir()}/roomraft-testing-`)
process.on("exit", () => rmSync(folder, { recursive: true, force: true, maxRetries: 5 }))

const OPS_TOKEN = "the-token-of-these-tests-with-more-than-32-bytes"
let lastFile = 0

/** Returns the flags of a node that has this script as the type `game`. */
export function flagsOf(script) {
  const file = `${folder}/game${++lastFile}.js`
  writeFileSync(file, script)
  return ["--room", `game=${file}`]
}

/** Starts a game whose rules have these parts, with Ada in a room. */
export async function started(context, parts, options) {
  const game = await testGame(flagsOf(`export default { ${parts} }`), options)
  context.after(() => game.close())
  return { game, ada: await game.client("ada").joinOrCreate("game") }
}

/** Starts `roomraft dev`, a Raft node. `onLog` gets the fields of each line that a script logs. */
export async function realNode(context, flags, onLog = () => {}) {
  const own = ["--data-dir", folder, "--gateway", "127.0.0.1:0", "--ops", "127.0.0.1:0", "--log-format", "json"]
  const child = spawn("roomraft", ["dev", ...own, ...flags], { env: { ...process.env, RUST_LOG: "info", ROOMRAFT_OPS_TOKEN: OPS_TOKEN } })
  const closed = once(child, "close")
  const stop = (signal) => (child.kill(signal), closed)
  context.after(() => stop("SIGKILL"))
  const log = []
  createInterface(child.stderr).on("line", (line) => {
    log.push(line)
    if (line.includes('"target":"roomraft::script"')) onLog(JSON.parse(line))
  })
  const [ready] = await Promise.race([once(child.stdout, "data"), closed.then(() => Promise.reject(new Error(log.join("\n"))))])
  const env = { ...process.env, ROOMRAFT_OPS: /ops=(\S+)/.exec(ready)[1], ROOMRAFT_OPS_TOKEN: OPS_TOKEN }
  const operate = (...values) => promisify(execFile)("roomraft", values, { env })
  return { address: /gateway=(\S+)/.exec(ready)[1], operate, stop }
}

/** Repeats `check` until it no longer throws. */
export async function eventually(check) {
  for (const deadline = Date.now() + 60_000; ; await sleep(10)) {
    try {
      return await check()
    } catch (error) {
      if (Date.now() > deadline) throw error
    }
  }
}
