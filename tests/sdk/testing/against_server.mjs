// Plays generated steps in the kit, and with the real client on a Raft node. Each step must lead to the same hooks,
// states and messages. PLAYS sets the number of seeds.
import assert from "node:assert/strict"
import { createHmac } from "node:crypto"
import { writeFileSync } from "node:fs"
import { Agent } from "node:http"
import { createRequire } from "node:module"
import { connect } from "node:net"
import { test } from "node:test"
import { createClient } from "../../../src/gateway/web/roomraft.js"
import { testGame } from "../../../src/gateway/web/roomraft-testing.js"
import { eventually, folder, realNode } from "./fixture.mjs"

// Unlike Node's own class, it takes an agent, which can hold back a connection. It comes by NODE_PATH.
const WebSocket = createRequire(import.meta.url)("ws")
const PLAYS = Number(process.env.PLAYS ?? 10)
const SIGNALS = { restart: "SIGTERM", crash: "SIGKILL" }
/** A timer fires within its own step or never, so the machine's speed decides nothing. */
const TIMERS_MS = [30, 3_600_000]
const STEP_MS = 200
const KEY = "the key of this test, which has more than 32 bytes"
writeFileSync(`${folder}/key`, KEY)
/** The exported room of each table. */
const files = new WeakMap()

test("generated plays that a crash ends go the same way in the kit and on a real node", async (context) => {
  const withoutSaves = (steps) => JSON.parse(JSON.stringify(steps).replaceAll('"save"', '"count"'))
  const plays = await compare(context, (seed) => withoutSaves(generated(seed, 12, { 7: "crash" })), ",snapshot_interval_ms=0")
  const isPlayed = (at) => plays.some((play) => Object.values(play[at].seen.players).some(({ status }) => status === "playing"))
  assert.deepEqual([isPlayed(6), isPlayed(7)], [true, false])
})

test("generated plays with a restart and a restore go the same way in the kit and on a real node", async (context) => {
  // A real gateway brings its players into a restored room in any order, so only one stays connected.
  const fixed = { 8: "export", 15: "restart", 20: "dropOne", 21: "dropOne", 22: "restore" }
  const plays = await compare(context, (seed) => generated(seed, 32, fixed))
  assert.ok(plays.flat().flatMap(({ seen }) => seen.hooks).length > 10 * PLAYS, "the plays do too little")
  assert.ok(plays.some((play) => play[22].seen.hooks.at(-1).startsWith("onReconnect")), "nobody plays a restored room")
})

async function compare(context, stepsOf, settings = "") {
  const flags = ["--room", `probe=${import.meta.dirname}/probe.js${settings}`, "--jwt-secret-file", `${folder}/key`]
  const plays = []
  for (let seed = 1; seed <= PLAYS; seed++) plays.push(await playInKit(context, flags, stepsOf(seed)))

  const hooks = new Map()
  const hooksOf = (room) => hooks.get(room) ?? hooks.set(room, []).get(room)
  const start = () => realNode(context, flags, ({ fields }) => hooksOf(fields.room).push(fields.message))
  let node = await start()
  const tables = plays.map(() => new Map())
  context.after(() => Promise.all(tables.flatMap((players) => [...players.values()].map((player) => player.leave?.()))))
  const game = {
    client: (id) => new RealPlayer(id, () => node.address),
    saved: (id) => node.operate("export", id, "--output", `${folder}/${id}.json`).then(() => `${folder}/${id}.json`),
    restore: (file) => node.operate("import", file, "--replace"),
  }
  for (const [at, { step: [kind] }] of plays[0].entries()) {
    const returning = tables.map(playing)
    if (kind in SIGNALS) node = await node.stop(SIGNALS[kind]).then(start)
    await Promise.all(plays.map(async (play, index) => {
      const { step, seen } = play[at]
      const players = tables[index]
      if (kind in SIGNALS) for (const player of returning[index]) await player.reconnect()
      else await perform(game, players, step, play.at(-1).seen.players)
      const message = `seed ${index + 1}, step ${at}: ${JSON.stringify(step)}`
      await eventually(() => assert.deepEqual({ message, ...observe(players, hooksOf(players.get("p0").id)) }, { message, ...seen }))
    }))
  }
  return plays
}

/** Returns each step, with all that could be seen until its end. */
async function playInKit(context, flags, steps) {
  const hooks = []
  const log = context.mock.method(console, "log", (line) => line.startsWith("roomraft:") || hooks.push(line))
  const game = await testGame(flags)
  const players = new Map()
  const play = []
  for (const step of steps) {
    await (step[0] in SIGNALS ? game.restart({ crash: step[0] === "crash" }) : perform(game, players, step))
    await game.advance(STEP_MS)
    play.push({ step, seen: structuredClone(observe(players, hooks)) })
  }
  game.close()
  log.mock.restore()
  return play
}

/** `fixed` has the kinds of some steps, by their numbers. */
function generated(seed, length, fixed) {
  let state = seed
  const pick = (items) => items[Math.floor(((state = (state * 48_271) % 0x7fffffff) / 0x7fffffff) * items.length)]
  const player = () => pick(["p0", "p1", "p2", "p3"])
  const timer = () => ["timer", pick("ab"), pick(TIMERS_MS)]
  const rare = () => pick([["kick", player()], ["lock"], ["unlock"], ["unlock"], pick([["dispose"], ["count"], ["count"]])])
  const action = () => pick([["count"], ["count"], ["save"], ["broadcast"], ["broadcast"], timer(), timer(), ["cancel", pick("ab")], rare()])
  const actions = () => Array.from({ length: pick([1, 2, 3]) }, action)
  const plan = (hook = pick(["onJoin", "onLeave", "onDisconnect", "onReconnect", "onTimer", "onRestore"])) => {
    // Such a timer would race with the players who return one by one, or with the end of an empty room.
    const races = ([name, , ms]) => name === "timer" && ms < STEP_MS && ["onReconnect", "onRestore", "onLeave"].includes(hook)
    return [hook, actions().filter((each) => !races(each))]
  }
  const kinds = ["join", "leave", "disconnect", "reconnect", "reconnect", "act", "act", "act", "act", "plan", "plan"]
  return Array.from({ length }, (_, at) => {
    const kind = fixed[at] ?? (at < 3 ? "join" : pick(kinds))
    return [kind, player(), kind === "plan" ? plan() : actions()]
  })
}

/** A step that is impossible now does nothing. `expected` has the players of the kit's play. */
async function perform(game, players, [kind, id, data], expected) {
  const player = players.get(id)
  if (kind === "join") {
    const newId = `p${players.size}`
    const client = game.client(newId)
    const join = () => (players.size > 0 ? client.join(players.get("p0").id) : client.create("probe", { private: true }))
    // No step shows when the registry has learned of a free seat or an unlock.
    const joined = expected && expected[newId].status !== "refused" ? eventually(join) : join()
    players.set(newId, Object.assign(await joined.catch(refusal), { messages: [] }))
  } else if (kind === "export") {
    if (playing(players).length > 0) files.set(players, await game.saved(players.get("p0").id))
  } else if (kind === "restore") {
    if (files.has(players)) await game.restore(files.get(players))
  } else if (kind === "dropOne") await playing(players)[1]?.disconnect()
  else if (player?.status !== (kind === "reconnect" ? "reconnecting" : "playing")) return
  else if (kind === "act" || kind === "plan") await player.request(kind, data).catch(refusal)
  else await player[kind]()
}

function playing(players) {
  return [...players.values()].filter(({ status }) => status === "playing")
}

function refusal(error) {
  if (error.name !== "RoomraftError") throw error
  return { status: "refused", heard: () => [] }
}

function observe(players, hooks) {
  const seenBy = (player) => {
    player.messages.push(...player.heard())
    return { status: player.status, state: player.status === "playing" ? player.state : null, messages: player.messages }
  }
  return { hooks, players: Object.fromEntries([...players].map(([id, player]) => [id, seenBy(player)])) }
}

/** The real client with the calls of the kit's player. Its network returns only when the play says so. */
class RealPlayer {
  #playerId
  #address
  #room
  #socket
  #heard = []
  /** The connections that wait for the network; none while it is there. */
  #waiting

  constructor(playerId, address) {
    this.#playerId = playerId
    this.#address = address
  }

  get id() { return this.#room.id }
  get status() { return this.#room.status }
  get state() { return this.#room.state }
  heard() { return this.#heard.splice(0) }
  request(type, data) { return this.#room.request(type, data) }
  join(id) { return this.#enter((client) => client.join(id)) }
  create(type, options) { return this.#enter((client) => client.create(type, options)) }
  leave() { return this.#room.leave() }

  async disconnect() {
    this.#socket.close()
    await eventually(() => assert.notEqual(this.status, "playing"))
  }

  async reconnect() {
    await eventually(() => assert.notEqual(this.status, "playing"))
    const waiting = this.#waiting
    this.#waiting = undefined
    for (const open of waiting) open()
    await eventually(() => assert.notEqual(this.status, "reconnecting"))
  }

  async #enter(call) {
    // A node that starts again has another port.
    const agent = Object.assign(new Agent(), {
      createConnection: (_, done) => {
        const open = () => done(null, connect(this.#address().split(":").at(-1), "127.0.0.1"))
        if (this.#waiting) this.#waiting.push(open)
        else open()
      },
    })
    const keep = (socket) => (this.#socket = socket)
    class KeptSocket extends WebSocket {
      constructor(url) {
        super(url, { agent })
        this.on("open", () => keep(this))
      }
    }
    this.#room = await call(createClient(this.#address(), { WebSocket: KeptSocket, token: tokenOf(this.#playerId) }))
    this.#room.onMessage("*", (data, type) => type.startsWith("$") || this.#heard.push([type, data]))
    this.#room.onStatus((status) => status === "playing" || (this.#waiting ??= []))
    return this
  }
}

function tokenOf(sub) {
  const signed = [{ alg: "HS256" }, { sub, exp: Math.floor(Date.now() / 1000) + 600 }].map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".")
  return `${signed}.${createHmac("sha256", KEY).update(signed).digest("base64url")}`
}
