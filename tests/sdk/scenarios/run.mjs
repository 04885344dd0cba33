// Plays the scenarios with the JavaScript client. README.md describes them.
import { readdirSync, readFileSync } from "node:fs"
import { inspect, isDeepStrictEqual } from "node:util"
import { serverClock } from "../../../src/gateway/web/roomraft-steps.js"
import { Network, Storage } from "../client/network.mjs"

const SEAT = { success: true, roomId: "room", playerId: "ada", sessionToken: "secret" }
const LOGS = ["connects", "sent", "heartbeats", "statuses", "messages", "uncertain", "unsent", "errors", "rollbacks"]
let loads = 0

function matches(pattern, value) {
  if (pattern === null || value === null || value === undefined) return pattern === (value ?? null)
  if (typeof pattern === "string") return pattern[0] === "~" ? `${value}`.includes(pattern.slice(1)) : pattern === (value.name ?? value)
  if (typeof pattern !== "object") return pattern === value
  if (Array.isArray(pattern) && pattern.length !== value.length) return false
  if ("exactly" in pattern) return isDeepStrictEqual(pattern.exactly, value)
  const size = value.length ?? value
  if ("min" in pattern || "max" in pattern) return size >= (pattern.min ?? 0) && size <= (pattern.max ?? Infinity)
  return Object.entries(pattern).every(([key, part]) => matches(part, value[key]))
}

const named = ({ type, data }) => ({ name: type, data })
const failure = ({ name, code, message, detail = message, reason }) => ({ name: name === "AbortError" ? "CANCELLED" : code, message: detail, reason })

class Run {
  seen = { results: {} }
  #servers = {}
  #cancels = {}
  #page = new EventTarget()

  constructor({ addresses = ["a"], options }) {
    Object.assign(this, { addresses, options })
    const storages = { sessionStorage: new Storage(), localStorage: new Storage() }
    const [addEventListener, removeEventListener] = ["add", "remove"].map((verb) => (...all) => this.#page[`${verb}EventListener`](...all))
    const serverAt = (_, host) => {
      const { handshakeMs, down } = this.#servers[host] ?? {}
      return { handshakeMs, isDown: down, respond: (packet, socket) => this.#respond(host, packet, socket) }
    }
    this.network = new Network(new Proxy({}, { get: serverAt }), { ...storages, addEventListener, removeEventListener })
  }

  async step({ servers, call, with: input = {}, as = call, receive = [], socket, freeze = 0, wait = 0, times = 1 }) {
    const { network, seen } = this
    const attempts = network.sockets.length
    for (const log of LOGS) seen[log] = []
    for (let count = 0; count < times; count++) {
      Object.assign(this.#servers, servers)
      if (call) await this.#call(call, this.#filled(input), as)
      await network.settle()
      this.#deliver(receive, network.sockets[socket] ?? network.sockets.findLast(({ isClosed }) => !isClosed))
      await network.settle()
      network.now += freeze
      await network.advance(wait)
      await network.settle()
    }
    const { id, playerId, token, team, status, address, state, own, ping } = this.room ?? {}
    const room = { id, playerId, token, team, status, address, state, own, ping, turnMs: this.room?.timeLeft("turn") }
    room.serverTick = this.room && serverClock(this.room).tick()
    return { ...seen, room, open: network.openCount, connects: network.sockets.slice(attempts).map(({ url }) => url) }
  }

  async #call(name, { of, roomType, roomId, key, token, queue, type, data, ...rest }, label) {
    const { seen } = this
    if (name === "reload") return this.#reload()
    // Each import is a page of its own.
    this.module ??= await import(`../../../src/gateway/web/roomraft.js?${this.options?.keepSeat ? ++loads : ""}`)
    const client = () => (this.client ??= new this.module.Client(this.addresses, { keepSeat: false, ...this.options }))
    const enter = async (joining) => this.#observe(await joining)
    const cancellation = new AbortController()
    const { signal } = cancellation
    this.#cancels[label] = () => cancellation.abort()
    const calls = {
      joinOrCreate: () => enter(client().joinOrCreate(roomType, { ...rest, signal })),
      create: () => enter(client().create(roomType, { signal })),
      join: () => enter(client().join(roomId, { signal })),
      spectate: () => enter(client().watch(roomId, rest)),
      joinNamed: () => enter(client().joinNamed(roomType, key, { signal })),
      reconnect: () => enter(client().reconnect(token)),
      findMatch: () => enter(client().findMatch(queue, { ...rest, signal, onWait: (news) => (seen.waiting = news) })),
      list: () => client().list(rest),
      watchRooms: async () => void (this.#cancels[label] = await client().watchRooms({ roomType }, (rooms) => (seen.list = rooms))),
      cancel: () => this.#cancels[of](),
      send: () => this.room.send(type, data) || Promise.reject({ code: "NOT_SENT" }),
      request: () => this.room.request(type, data, rest),
      leave: () => this.room.leave(),
      leaveScene: () => void (this.lastOfScene = rest.on),
      enterScene: () => this.#listen(this.room),
      wake: () => this.#page.dispatchEvent(new Event("online")),
    }
    delete seen.results[label]
    const outcome = new Promise((resolve) => resolve(calls[name]())).then((value) => ({ name: "OK", value }), failure)
    outcome.then((result) => (seen.results[label] = result))
  }

  #reload() {
    this.#page.dispatchEvent(new Event("pagehide"))
    this.network.reset()
    this.network.nextPage()
    this.#page = new EventTarget()
    this.module = this.client = this.room = undefined
  }

  #observe(room) {
    const { seen } = this
    let { status } = (this.room = room)
    room.onStatus((name, { error, uncertain, unsent }) => {
      if (name !== status) seen.statuses.push({ name: (status = name), error: error && failure(error) })
      seen.uncertain.push(...uncertain.map(named))
      seen.unsent.push(...unsent.map(named))
    })
    room.onRollback(() => seen.rollbacks.push(true))
    this.#listen(room)
  }

  #listen(room) {
    const { seen } = this
    const removers = [
      room.onMessage("*", (data, name) => {
        if (name[0] !== "$" || name === "$missed") seen.messages.push({ name, data })
        if (name === this.lastOfScene) for (const remove of removers) remove()
      }),
      room.onMessage("$error", ({ message }) => seen.errors.push(message)),
    ]
  }

  #respond(to, [kind, id, content, input], socket) {
    const packet = { to, ...{ 0: { name: content, data: input }, 3: content && { ...named(content), number: input }, 9: { name: "heartbeat" } }[kind] }
    this.seen[kind === 9 ? "heartbeats" : "sent"].push(packet)
    if (packet.name === "$request") this.requester ??= packet.data.client
    const rules = this.#servers[to]?.rules ?? []
    const at = rules.findIndex(({ on }) => matches(on, packet))
    const { send = ["accept"], afterMs, once } = rules[at] ?? {}
    if (once) rules.splice(at, 1)
    const accepted = { 0: [[1, id, SEAT]], 3: [], 9: [[9, id]] }[kind]
    setTimeout(() => this.#deliver(send.flatMap((answer) => (answer === "accept" ? accepted : [answer])), socket, id), afterMs)
  }

  #deliver(packets, socket, id) {
    for (const packet of this.#filled(packets, id)) {
      if (socket.isClosed) return
      if (Array.isArray(packet)) socket.receive(...packet)
      else if (packet.close) socket.end(packet.close)
      else socket.onmessage({ data: packet.text ?? Uint8Array.from(packet.bytes).buffer })
    }
  }

  #filled(value, id) {
    const text = JSON.stringify(value).replaceAll('"<id>"', id).replaceAll("<client>", this.requester)
    return JSON.parse(text.replace(/<(\d+) (.)>/g, (_, count, character) => character.repeat(count)))
  }
}

for (const file of readdirSync(new URL(".", import.meta.url)).filter((name) => name.endsWith(".json"))) {
  for (const scenario of JSON.parse(readFileSync(new URL(file, import.meta.url), "utf8"))) {
    if (!`${file}: ${scenario.name}`.includes(process.argv[2] ?? "")) continue
    const run = new Run(scenario)
    for (const [number, step] of scenario.steps.entries()) {
      const seen = await run.step(step)
      const [field, pattern] = Object.entries(step.expect ?? {}).find(([key, part]) => !matches(part, seen[key])) ?? []
      if (!field) continue
      const found = inspect(seen[field], { depth: 6, maxArrayLength: 12, maxStringLength: 200 })
      console.error(`${file}: ${scenario.name}\n  step ${number + 1} expects ${field} ${JSON.stringify(pattern)}, found ${found}`)
      process.exitCode = 1
      break
    }
  }
}
