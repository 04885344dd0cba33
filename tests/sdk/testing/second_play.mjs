// A game that a restart would change fails its tests, and a correct one passes.
import assert from "node:assert/strict"
import { createRequire } from "node:module"
import { test } from "node:test"
import { testGame } from "../../../src/gateway/web/roomraft-testing.js"
import { flagsOf } from "./fixture.mjs"

const { buildSync } = createRequire(import.meta.url)("esbuild")

/** What the module has, the parts of its rules, and what the failure says. */
const WRONG = {
  "a counter of ids": [
    "let last = 0",
    "state: () => ({ crates: {} }), inputs: { act({ state }, _, item) { state.crates[++last] = item } }",
    /state\.crates\[1\] is 1 instead of 0\. A restart keeps only room\.state.*`counters`/,
  ],
  "a counter that no view shows": [
    "let last = 0",
    "state: () => ({ deck: { id: 0 } }), view: () => ({}), inputs: { act({ state }) { state.deck.id = ++last } }",
    /state\.deck\.id is 1 instead of 2/,
  ],
  "a counter in a Map of instances": [
    "let last = 0; class Crate { id = ++last }",
    `classes: { Crate }, state: () => ({ crates: new Map() }), inputs: { act({ state }, _, n) { state.crates.set("c" + n, new Crate()) } }`,
    /state\.crates\.get\("c1"\)\.id is 1 instead of 2/,
  ],
  "a secret of the module": ["const secret = Math.random()", "inputs: { act: () => ({ secret }) }", /after inputs\.act, answer\.secret is 0\./],
  "a world that onCreate has built": ["let world", "onCreate() { world = { n: 0 } }, inputs: { act() { world.n++ } }", /inputs\.act throws TypeError/],
  "a score in a view": ["let score = 0", "view: () => ({ score }), inputs: { act() { score++ } }", /view\.score is 1 instead of 2/],
  "a score in a player's view": ["let score = 0", "view: () => ({}), viewFor: () => ({ score }), inputs: { act() { score++ } }", /viewFor\("ada"\)\.score is 1/],
  "a message that is sent once": [
    "let wasSent",
    `inputs: { act(room) { if (!wasSent) room.broadcast("hello"); wasSent = true } }`,
    /there is room\.broadcast \["hello".* instead of answer null/,
  ],
  "a tick that counts": ["let n = 0", "settings: { tickRate: 10 }, onTick({ state }) { state.n = ++n }, inputs: { act() {} }", /state\.n is/],
  "a constant that loses its identity": [
    "const SWORD = { harm: 2 }",
    "state: () => ({ weapon: SWORD }), inputs: { act: ({ state }) => state.weapon === SWORD }",
    /answer is false instead of true.*`constants`/,
  ],
  "a counter beside an onRestore that greets": [
    "let last = 0",
    `state: () => ({ roll: Math.random() }), onRestore: (room) => room.broadcast("back"), inputs: { act: () => ++last }`,
    /answer is 1 instead of 2/,
  ],
  "a counter beside an onReconnect that changes the state": [
    "let last = 0",
    "state: () => ({ news: [] }), onReconnect: ({ state }, { id }) => void state.news.push(id), inputs: { act: () => ++last }",
    /answer is 1 instead of 2/,
  ],
  "an onRestore that throws": ["", `onRestore() { throw new Error("the bug") }, inputs: { act() {} }`, /the restart throws Error: the bug/],
}

const RIGHT = {
  "classes, collections, constants and counters": [
    `const Ids = { last: 0 }, WEAPONS = { sword: { harm: 2 } }
    class Hero { id = ++Ids.last; weapon = WEAPONS.sword; seen = new Set(); best = Infinity; get isArmed() { return this.weapon === WEAPONS.sword } }`,
    `classes: { Hero }, constants: { WEAPONS }, counters: { Ids }, state: () => ({ boss: new Hero(), heroes: new Map() }),
    inputs: { act({ state }, _, n) { state.heroes.set(n, new Hero()); state.boss.seen.add(n); return state.boss.isArmed } }`,
  ],
  "a class that saves only its seed": [
    "class Dice { rolls = 0; constructor(seed) { this.seed = seed } roll() { this.rolls++; return (this.seed = (this.seed * 5) % 7) } }",
    `classes: { Dice: { class: Dice, save: ({ seed }) => seed, load: (seed) => new Dice(seed) } }, view: () => ({}),
    state: () => ({ dice: new Dice(1) }), inputs: { act: ({ state }) => state.dice.roll() }`,
  ],
  "a class whose load draws an id": [
    "class Doc { client = Math.random(); edits = [] }",
    `classes: { Doc: { class: Doc, save: ({ edits }) => edits, load: (edits) => Object.assign(new Doc(), { edits }) } },
    state: () => ({ doc: new Doc() }), inputs: { act: ({ state: { doc } }) => doc.edits.push(doc.client) }`,
  ],
  "random numbers and times": [
    "",
    `state: () => ({ deck: Math.random(), log: [] }),
    inputs: { act: ({ state }) => state.log.push(Math.random(), crypto.randomUUID(), Date.now(), String(new Date())) }`,
  ],
  "timers, locks and kicks that a hook reads back": [
    "",
    `state: () => ({ log: [] }), onTimer: ({ state }, name, data) => void state.log.push(data),
    inputs: { act(room, player, n) {
      const read = () => room.state.log.push(room.timeLeft("a") ?? null, room.locked, room.players.map(({ connected }) => connected))
      read(), room.setTimer("a", 50 + n, n), room.lock(), read(), room.unlock(), room.state.log.push(n % 2 && room.cancelTimer("a"))
      if (n === 2) room.kick("bob"), read()
    } }`,
  ],
  "a cache that onRestore rebuilds": [
    "let byId = new Map()",
    `state: () => ({ things: [] }), onRestore({ state }) { byId = new Map(state.things.map((thing) => [thing.id, thing])) },
    inputs: { act({ state }, _, id) { state.things.push({ id, hits: 0 }); byId.set(id, state.things.at(-1)); byId.get(0).hits++ } }`,
  ],
  "a cache that fills itself": ["let id", "inputs: { act: (room) => (id ??= room.id) }"],
  "sessions that onReconnect rebuilds": [
    "const sessions = {}",
    `state: () => ({ news: [] }), onJoin(_, { id }) { sessions[id] = { id } },
    onReconnect({ state }, { id }) { sessions[id] = { id }; state.news.unshift(id) },
    onDisconnect({ state }, { id }) { state.news.push(sessions[id].id) }, inputs: { act: (_, { id }) => sessions[id].id }`,
  ],
  "an onRestore that begins a new epoch": [
    "let last = 0",
    "state: () => ({ epoch: 0 }), onRestore({ state }) { state.epoch++ }, inputs: { act: ({ state }) => `${state.epoch}-${++last}` }",
  ],
  "a constant that is only read": [
    "const SWORD = { harm: 2 }",
    "state: () => ({ items: [] }), inputs: { act: ({ state }, _, n) => state.items.push(n ? { ...SWORD } : SWORD) }",
  ],
  "refusals, and a call that fails": [
    "",
    `inputs: { act(room) { try { room.send("ada", "$state") } catch ({ message }) { room.state.problem = message } } },
    checkJoin(room, { id }) { if (id === "eve") room.refuse("no") }`,
  ],
}

async function play(context, script, options) {
  const game = await testGame(flagsOf(script), options)
  context.after(() => game.close())
  const ada = await game.client("ada").joinOrCreate("game")
  const bob = await game.client("bob").joinOrCreate("game")
  for (let round = 0; round < 4; round++) {
    await ada.request("act", round)
    await game.advance(300)
    await (round % 2 ? bob.reconnect() : bob.disconnect())
  }
  await ada.leave()
}

const scriptOf = (module, parts) => `${module}\nexport default { ${parts} }`

for (const [name, [module, parts, failure]] of Object.entries(WRONG)) {
  test(`${name} fails the test`, (context) => assert.rejects(play(context, scriptOf(module, parts)), failure))
}

for (const [name, [module, parts]] of Object.entries(RIGHT)) {
  test(`a game with ${name} passes`, (context) => play(context, scriptOf(module, parts)))
}

test("secondPlay: false lets a game differ", (context) => {
  const [module, parts] = WRONG["a counter of ids"]
  return play(context, scriptOf(module, parts), { secondPlay: false })
})

test("a yjs document, whose id is random, passes", (context) => {
  const contents = scriptOf(`import * as Y from "yjs"; const doc = new Y.Doc(), encoded = () => Y.encodeStateAsUpdate(doc).toBase64()`, `
    state: () => ({ doc: encoded() }), onRestore: ({ state }) => Y.applyUpdate(doc, Uint8Array.fromBase64(state.doc)),
    inputs: { act({ state }) { doc.getText().insert(0, "a"); state.doc = encoded() } }`)
  const options = { stdin: { contents, resolveDir: "." }, nodePaths: [process.env.NODE_PATH], bundle: true, format: "esm", write: false }
  return play(context, buildSync(options).outputFiles[0].text)
})

test("the webhook and the console see each call once", async (context) => {
  const log = context.mock.method(console, "log", () => {})
  const posts = []
  await play(context, scriptOf("", `
    onAnswer({ state }, { data }) { state.last = data },
    inputs: { act(room, _, n) { console.log(n); room.request("webhook", "pay", n) } }`), { webhook: ({ type, data }) => type === "pay" && posts.push(data) })
  assert.deepEqual([posts, log.mock.calls.map((call) => call.arguments[0])], [[0, 1, 2, 3], ["0", "1", "2", "3"]])
})
