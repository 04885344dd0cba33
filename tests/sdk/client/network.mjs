// Scripted servers on virtual time, for the tests in this directory.
import { setImmediate } from "node:timers/promises"
import { Client } from "../../../src/gateway/web/roomraft.js"

/** @typedef {(packet: any[], socket: FakeSocket) => void} Respond */
/** @typedef {{ handshakeMs?: number, isDown?: boolean, isBlocked?: boolean, respond?: Respond }} Server */

/** @type {Respond} Accepts every request. */
export function accept([kind, id], socket) {
  if (kind === 9) socket.receive(9, id)
  if (kind === 0) socket.receive(1, id, { roomId: "room", playerId: "ada", sessionToken: "secret", rooms: [] })
}

/** @param {(id: number, input: any, socket: FakeSocket) => void} handler @returns {Respond} */
export function onRequest(handler) {
  return (packet, socket) => (packet[0] === 0 ? handler(packet[1], packet[3], socket) : accept(packet, socket))
}

class FakeSocket {
  sent = []
  isClosed = false

  /** @param {string} url @param {Server} server */
  constructor(url, server) {
    if (server.isBlocked) throw new DOMException(`${url} is insecure`, "SecurityError")
    Object.assign(this, { url, server })
    setTimeout(() => this.isClosed || (server.isDown ? this.onerror({}) : this.onopen()), server.handshakeMs)
  }

  /** @param {string} text */
  send(text) {
    const packet = JSON.parse(text)
    this.sent.push(packet)
    setTimeout(() => (this.server.respond ?? accept)(packet, this))
  }

  close() {
    this.isClosed = true
  }

  /** The server or the network ends the connection. @param {number} code */
  end(code) {
    this.isClosed = true
    this.onclose({ code, reason: "" })
  }

  /** @param {any[]} packet */
  receive(...packet) {
    this.onmessage({ data: JSON.stringify(packet) })
  }
}

/** Stands in for `localStorage` and `sessionStorage`. */
export class Storage {
  getItem(key) {
    return this[key] ?? null
  }

  setItem(key, value) {
    this[key] = value
  }

  removeItem(key) {
    delete this[key]
  }
}

/** Replaces the globals that the client uses. */
export class Network {
  now = 0
  /** @type {FakeSocket[]} */
  sockets = []
  /** @type {string[]} */
  warnings = []
  /** When a timer runs, which may be later than it should. */
  dueAt = ({ at }) => at
  #timers = new Set()
  #pages = 0

  /** @param {Record<string, Server>} servers By host. @param {object} [globals] */
  constructor(servers, globals) {
    this.servers = servers
    const { sockets } = this
    const replaced = {
      setTimeout: (run, ms = 0) => this.#schedule({ run, at: this.now + ms, isEvent: !ms }),
      setInterval: (run, every) => this.#schedule({ run, every, at: this.now + every }),
      clearTimeout: (timer) => void this.#timers.delete(timer),
      clearInterval: (timer) => void this.#timers.delete(timer),
      WebSocket: class extends FakeSocket {
        constructor(url) {
          super(url, servers[new URL(url).host] ?? {})
          sockets.push(this)
        }
      },
      performance: { now: () => this.now },
      location: undefined,
      document: undefined,
      navigator: undefined,
      fetch: undefined,
      ...globals,
    }
    for (const [name, value] of Object.entries(replaced)) Object.defineProperty(globalThis, name, { value, configurable: true })
    Date.now = () => this.now
    this.nextPage()
    console.warn = (...parts) => this.warnings.push(parts.join(" "))
  }

  /** With one random number, the client tries addresses in the given order. Each page takes it as its name. */
  nextPage() {
    const random = 0.5 + this.#pages++ * Number.EPSILON
    Math.random = () => random
  }

  get last() {
    return this.sockets.at(-1)
  }

  get openCount() {
    return this.sockets.filter(({ isClosed }) => !isClosed).length
  }

  /** @param {string | string[]} addresses @param {object} [options] */
  join(addresses = Object.keys(this.servers), options) {
    return this.run(new Client(addresses, options).joinOrCreate("arena"))
  }

  /** @param {number} ms */
  advance(ms) {
    return this.run(new Promise((resolve) => setTimeout(resolve, ms)))
  }

  /** Runs all that is due now. */
  settle() {
    return this.until(() => ![...this.#timers].some((timer) => this.dueAt(timer) <= this.now))
  }

  /** Ends all timers and connections without a word, as a page does that is closed. */
  reset() {
    this.#timers.clear()
    for (const socket of this.sockets) socket.close()
  }

  /** Advances time until the promise settles. @template T @param {Promise<T>} promise */
  async run(promise) {
    let isSettled = false
    Promise.allSettled([promise]).then(() => (isSettled = true))
    await this.until(() => isSettled)
    return promise
  }

  /** @param {() => boolean} holds */
  async until(holds) {
    for (await setImmediate(); !holds(); await setImmediate()) {
      const [timer] = [...this.#timers].sort((a, b) => this.dueAt(a) - this.dueAt(b))
      if (!timer || timer.at > 300_000) throw new Error(`never true: ${holds}`)
      this.now = Math.max(this.now, this.dueAt(timer))
      if (timer.every) timer.at = this.now + timer.every
      else this.#timers.delete(timer)
      timer.run()
    }
  }

  /** @param {{ run: () => void, at: number, every?: number, isEvent?: boolean }} timer */
  #schedule(timer) {
    this.#timers.add(timer)
    return timer
  }
}
