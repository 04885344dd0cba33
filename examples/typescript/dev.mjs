// Runs the server and the page, and updates both after each edit. `--host` opens the page to your network.
// Other arguments go to `roomraft dev`: npm run dev -- --latency-ms 120
import { spawn } from "node:child_process"
import { hash } from "node:crypto"
import { homedir } from "node:os"
import { join } from "node:path"
import { context } from "esbuild"
import { createServer } from "vite"
import { options } from "./bundle.mjs"

const rules = await context(options)
// A context's first build writes each file again, and a server that starts meanwhile could read an empty one.
await rules.rebuild()
await rules.watch()

// Vite serves this whole folder, so the rooms with their secrets are saved elsewhere.
const cache = process.env.XDG_CACHE_HOME || join(homedir(), ".cache")
const data = join(cache, "roomraft", `game-${hash("sha256", import.meta.dirname).slice(0, 8)}`)
console.log(`Rooms are kept in ${data}`)

const flags = process.argv.slice(2).filter((flag) => flag !== "--host")
const room = `cards=${options.outfile}`
const server = spawn("roomraft", ["dev", "--data-dir", data, "--room", room, ...flags], { stdio: "inherit" })
server.on("error", (error) => {
  console.error(`Cannot start roomraft. Is it installed, and in the PATH? ${error.message}`)
  process.exit(1)
})
server.on("exit", (code) => process.exit(code ?? 1))
process.on("exit", () => server.kill())

const page = await createServer({ server: { host: process.argv.includes("--host") } })
await page.listen()
page.printUrls()
// Ctrl-C also reaches the server. This process ends with it, once the rooms are saved.
process.once("SIGINT", () => page.close())
