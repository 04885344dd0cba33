// A test never passes on a hook that has thrown, never hangs, and leaves no process.
import assert from "node:assert/strict"
import { spawn } from "node:child_process"
import { once } from "node:events"
import { mkdirSync, readdirSync, readFileSync, readlinkSync, writeFileSync } from "node:fs"
import { test } from "node:test"
import { testGame } from "../../../src/gateway/web/roomraft-testing.js"
import { eventually, flagsOf, folder, KIT, started } from "./fixture.mjs"

const BUG = `throw new Error("the bug")`
const ON_LINUX = { skip: process.platform !== "linux" }
/** For each hook, a call that leads to it. */
const CALLS = {
  onCreate: ({ game }) => game.client("bob").joinOrCreate("game", { private: true }),
  checkJoin: ({ game, ada }) => game.client("bob").join(ada.id),
  onJoin: ({ game, ada }) => game.client("bob").join(ada.id),
  onLeave: ({ ada }) => ada.leave(),
  onDisconnect: ({ ada }) => ada.disconnect(),
  onReconnect: ({ ada }) => ada.reconnect(),
  onTimer: ({ game }) => game.advance(1000),
  onRestore: ({ game }) => game.restart(),
  onRemoteRequest: ({ game, ada }) => game.remoteRequest(ada.id, "ask"),
  onDispose: ({ ada }) => ada.send("end"),
}

for (const [hook, call] of Object.entries(CALLS)) {
  test(`an exception in ${hook} fails the call that leads to it`, async (context) => {
    const table = await started(context, `
      ${hook}() { if (Date.now() > 1000) ${BUG} },
      inputs: { wait: (room) => room.setTimer("turn", 2000), end: (room) => room.dispose() }`, { now: 0 })
    await table.ada.send("wait")
    await table.game.advance(1500)
    await assert.rejects(call(table), new RegExp(`${hook} has failed: Error: the bug`))
  })
}

test("an exception fails each call, however often it was logged", async (context) => {
  const { ada } = await started(context, `inputs: { bug() { ${BUG} }, late() {
    for (let line = 0; line < 1100; line++) console.log("flood")
    void (async () => { ${BUG} })()
  } }`)
  for (let time = 0; time < 3; time++) await assert.rejects(ada.send("bug"), ({ stack }) => /the bug\n +at bug \(.*game\d+\.js:1:/.test(stack))
  const log = context.mock.method(console, "log", () => {})
  await assert.rejects(ada.send("late"), /a promise was rejected: Error: the bug/)
  assert.equal(log.mock.callCount(), 1100)
})

test("a state close to the limit of values fails no call", async (context) => {
  const { ada } = await started(context, `view: () => ({}), inputs: { fill: (room) => (room.state.pixels = Array(380000).fill(0), room.save(), true) }`)
  assert.equal(await ada.request("fill"), true)
})

test("a view that throws, a state that cannot be saved and a warning fail their calls", async (context) => {
  for (const [code, cause] of [
    ["state.isBroken = true", /view has failed: Error: the bug/],
    ["state.seen = new WeakSet()", /state.seen is a WeakSet/],
    ["state.gold = []; state.gold.ada = 5", /state.gold.ada is a named key/],
    ["console.warn('careful')", /careful/],
    ["room.sendToRoom('hal:main', 'hi')", /a message to another room was not sent/],
    ["room.setMetadata({ text: 'x'.repeat(20000) })", /set_metadata is ignored/],
  ]) {
    const { ada } = await started(context, `view({ isBroken }) { if (isBroken) ${BUG}; return {} }, inputs: { run(room) { const { state } = room; ${code} } }`)
    await assert.rejects(ada.send("run"), cause)
  }
})

test("an exceeded limit undoes no move of another player", async (context) => {
  const inputs = "move: (room) => ++room.state.moves, greedy: (room) => (room.state.moves = 99, new ArrayBuffer(1e9))"
  const { game, ada } = await started(context, `state: () => ({ moves: 0 }), inputs: { ${inputs} }`)
  const ben = await game.client("ben").join(ada.id)
  for (const moves of [1, 2]) {
    assert.equal(await ben.request("move"), moves)
    await assert.rejects(ada.request("greedy"), /used up its memory/)
  }
  assert.equal(await ben.request("move"), 3)
})

test("an endless loop in a hook ends the advance", async (context) => {
  const { game } = await started(context, "settings: { tickRate: 20 }, onTick() { while (Date.now() > 1000); }", { now: 0 })
  await assert.rejects(game.advance(3600_000), { message: /^onTick has failed: it has computed for more than 1 s/ })
})

test("an endless loop of messages names its cause", async (context) => {
  const again = `(room) => room.sendToRoom(room.id, "again")`
  const { ada } = await started(context, `onRemoteMessage: ${again}, inputs: { begin: ${again} }`)
  await assert.rejects(ada.send("begin"), /onRemoteMessage has failed: .* an endless loop/)
})

test("a call that gets no answer ends", async (context) => {
  const game = await testGame(flagsOf("export default { settings: { matchSize: 2 } }"))
  context.after(() => game.close())
  await assert.rejects(game.client("ada").findMatch("game"), /for ada, a match has not come within a minute/)
  const { ada } = await started(context, "inputs: { end: (room) => room.dispose('over') }")
  await ada.send("end")
  await assert.rejects(ada.request("end"), /ada cannot send "end": its status is left/)
})

test("a webhook that calls the game, or whose assertion fails, fails the call", async (context) => {
  for (const [webhook, cause] of [[(game) => game.advance(1), /webhook cannot call the game/], [() => assert.fail("wrong"), /has failed: wrong/]]) {
    const table = await started(context, `inputs: { ask: (room) => room.request("webhook", "ask") }`, { webhook: () => webhook(table.game) })
    await assert.rejects(table.ada.send("ask"), cause)
  }
})

test("a script that does not load, a wrong flag and a wrong argument name their causes", async (context) => {
  for (const [flags, cause] of [
    [flagsOf("export default {\n,"), /game\d+\.js:2:1: SyntaxError/],
    [flagsOf("for (;;);"), /it has computed for more than 1 s/],
    [flagsOf("export default { onJion() {} }"), /onJion/],
    [["--room", "game=missing.js"], /missing\.js/],
    [["--rooom", "game=game.js"], /--rooom/],
    ["--room game=game.js", /an array of strings/],
  ]) {
    await assert.rejects(testGame(flags), cause)
  }
  const { game } = await started(context, "")
  await assert.rejects(game.advance(undefined), /a number of milliseconds from 0, not undefined/)
  await assert.rejects(game.advance(1e12), /at most a day/)
  game.close()
  await assert.rejects(game.advance(1), /the game is closed/)
})

test("a missing or mismatched program names its cause", async (context) => {
  const { PATH } = process.env
  context.after(() => (process.env.PATH = PATH))
  mkdirSync((process.env.PATH = `${folder}/programs`))
  await assert.rejects(testGame([]), /roomraft is not in the PATH/)
  writeFileSync(`${folder}/programs/roomraft`, "#!/bin/sh\necho roomraft 0.0.1", { mode: 0o755 })
  await assert.rejects(testGame([]), /is "roomraft 0.0.1", but the npm package is \d/)
})

for (const [ending, code, signal] of [
  ["forgets close", ""],
  ["fails", "throw new Error('failed')"],
  ["gets Ctrl-C", "await game.advance(86400000)", "SIGINT"],
  ["is killed during a long call", "await game.advance(86400000)", "SIGKILL"],
]) {
  test(`the node has no socket, and ends with a test that ${ending}`, ON_LINUX, async (context) => {
    const script = `
      const game = await (await import("${KIT}")).testGame(${JSON.stringify(flagsOf("export default { settings: { tickRate: 100 }, onTick() {} }"))})
      await game.client("ada").joinOrCreate("game")
      await new Promise((resolve) => (process.once("message", resolve), process.send("started")))
      process.disconnect()
      ${signal ? "setImmediate(() => console.log('waiting'))" : ""}
      ${code}`
    const child = spawn(process.execPath, ["--input-type=module", "-e", script], { stdio: ["ignore", "pipe", "ignore", "ipc"] })
    context.after(() => child.kill("SIGKILL"))
    await once(child, "message")
    const node = Number(readFileSync(`/proc/${child.pid}/task/${child.pid}/children`, "utf8"))
    // Node's pipes are pairs of sockets.
    const files = readdirSync(`/proc/${node}/fd`).filter((number) => number > 2).map((number) => readlinkSync(`/proc/${node}/fd/${number}`))
    assert.deepEqual(files.filter((file) => file.startsWith("socket")), [])
    const exited = once(child, "exit")
    child.send("continue")
    if (signal) await once(child.stdout, "data").then(() => child.kill(signal))
    await exited
    await eventually(() => assert.ok(hasEnded(node)))
  })
}

/** In a container, nobody may collect the exit status of an orphan. */
function hasEnded(pid) {
  try {
    return readFileSync(`/proc/${pid}/status`, "utf8").includes("zombie")
  } catch {
    return true
  }
}
