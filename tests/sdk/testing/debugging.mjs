// Breakpoints stop at a line of the TypeScript, and show the values that the node had.
import assert from "node:assert/strict"
import { readFileSync, writeFileSync } from "node:fs"
import inspector from "node:inspector"
import { createRequire, SourceMap } from "node:module"
import { after, test } from "node:test"
import { fileURLToPath } from "node:url"
import { testGame } from "../../../src/gateway/web/roomraft-testing.js"
import { folder } from "./fixture.mjs"

const { buildSync } = createRequire(import.meta.url)("esbuild")
const RULES = `
interface State { deck: number[] }
const { random } = Math
const atStart: unknown[] = [random(), Date.now(), crypto.randomUUID()]
export default {
  state: (): State => ({ deck: Array.from({ length: 32 }, (_, card) => card) }),
  inputs: {
    shuffle: (room) => void room.state.deck.sort(() => Math.random() - 0.5),
    reject: () => void Promise.reject(new Error("the bug")),
    deal(room, player, data: string) {
      const chance = [random(), Math.random(), crypto.randomUUID(), [...crypto.getRandomValues(new Uint16Array(3))]]
      const seen = { atStart, chance, now: +new Date(), room: [room.id, room.state.deck], player: [player.id, player.connected], data }
      return seen // breakpoint
    },
  },
}`
const source = `${folder}/rules.ts`
const outfile = `${folder}/game.js`
writeFileSync(source, RULES)
// As `npm init -y` writes it.
writeFileSync(`${folder}/package.json`, '{ "type": "commonjs" }')
buildSync({ entryPoints: [source], outfile, bundle: true, format: "esm", sourcemap: true })

inspector.open(0, "127.0.0.1")
after(() => inspector.close())

/** Sets the breakpoint as a debugger does, by the source map of each script. Returns the values of `seen` at its stops. */
function debug(context) {
  const session = new inspector.Session()
  session.connect()
  context.after(() => session.disconnect())
  session.post("Debugger.enable")
  const line = RULES.split("\n").findIndex((text) => text.endsWith("// breakpoint"))
  session.on("Debugger.scriptParsed", ({ params: { scriptId, url, sourceMapURL, endLine } }) => {
    if (!sourceMapURL) return
    const address = new URL(sourceMapURL, url)
    const map = new SourceMap(JSON.parse(readFileSync(address, "utf8")))
    const isWanted = ({ originalSource, originalLine }) => originalLine === line && fileURLToPath(new URL(originalSource, address)) === source
    const lineNumber = Array.from({ length: endLine }, (_, number) => map.findEntry(number, 80)).findIndex(isWanted)
    queueMicrotask(() => session.post("Debugger.setBreakpoint", { location: { scriptId, lineNumber } }))
  })
  const stops = []
  session.on("Debugger.paused", ({ params: { callFrames: [{ callFrameId }] } }) => {
    session.post("Debugger.evaluateOnCallFrame", { callFrameId, expression: "seen", returnByValue: true }, (_, { result }) => stops.push(result.value))
  })
  return stops
}

async function joined(context) {
  const game = await testGame(["--room", `game=${outfile}`], { seed: 7, secondPlay: false })
  context.after(() => game.close())
  return [game, await game.client("ada").joinOrCreate("game")]
}

test("a breakpoint shows the node's values, before and after a restart", async (context) => {
  const stops = debug(context)
  const warn = context.mock.method(console, "warn")
  const globals = () => [Date, Math.random, crypto, console, setTimeout]
  const before = globals()
  const [game, ada] = await joined(context)
  const answers = [await ada.request("deal", "first")]
  await game.restart({ downMs: 5000 })
  answers.push(await ada.request("deal", "second"))
  assert.deepEqual(stops, answers)
  assert.equal(warn.mock.callCount(), 0)
  assert.ok(globals().every((value, index) => value === before[index]))
})

test("where Node computes another state, it says so, and continues with the node's", async (context) => {
  const stops = debug(context)
  const warn = context.mock.method(console, "warn", () => {})
  const [, ada] = await joined(context)
  await ada.request("shuffle")
  assert.match(warn.mock.calls[0].arguments[0], /another state than the node/)
  const answer = await ada.request("deal", "shuffled")
  assert.deepEqual(stops, [answer])
})

test("a rejected promise fails only its call", async (context) => {
  const [, ada] = await joined(context)
  await assert.rejects(ada.send("reject"), /a promise was rejected/)
  await ada.request("deal", "afterwards")
})
