// One seat in a test. It speaks the plain protocol, and has no timers.
import { RoomraftError } from "../src/error.js"
import { Inbox } from "../src/inbox.js"
import { checkData, toJson, typeName } from "../src/json.js"
import { PACKET } from "../src/link.js"
import { MISSED, SeenMessages } from "../src/reliable.js"
import { updated } from "../src/state.js"

const TEMPORARY = ["UNAVAILABLE", "TIMEOUT"]
/** Of connections, calls and players. */
let lastNumber = 0

export class TestPlayer {
  id = ""
  playerId
  /** @type {any} */
  state
  /** @type {any} */
  own
  status = "reconnecting"
  /** @type {string | undefined} */
  reason
  /** @type {number | undefined} */
  team
  #node
  #returns
  #login
  /** Tells this player's requests from those that the same id has made in an earlier seat. */
  #client = `test${++lastNumber}`
  #connection = 0
  /** Empty for a spectator. */
  #token = ""
  /** @type {unknown} */
  #playerData
  #lastStep = 0
  #lastRequest = 0
  /** @type {Map<number, object>} The requests without an answer, by their ids. A return repeats them, as the client does. */
  #openRequests = new Map()
  /** @type {Map<string, any>} The responses and the match that no call has taken yet. */
  #answers = new Map()
  /** @type {[string, unknown][]} */
  #heard = []
  #inbox = new Inbox(true)
  #seen = new SeenMessages()
  /** Whether the node may have lost the room since this player has taken its seat. */
  #mayBeLost = false
  /** @type {Map<string, number>} */
  #deadlines = new Map()

  /**
   * @param {import("./test_node.js").TestNode} node @param {import("./returns.js").Returns} returns
   * @param {string} playerId @param {object | undefined} login
   */
  constructor(node, returns, playerId, login) {
    this.#node = node
    this.#returns = returns
    this.playerId = playerId
    this.#login = login
  }

  /** @param {Record<string, unknown>} input @param {boolean} [isRestored] Whether the room may have this player from a file. */
  join(input, isRestored) {
    return this.#returns.after(async () => {
      await this.#connect()
      const sessionToken = isRestored && (await this.#node.order({ savedSeat: [input.roomId, this.playerId] }))
      return sessionToken ? this.#enter("ReconnectRoom", { sessionToken }) : this.#enter("JoinRoom", { ...input, returns: true })
    })
  }

  /** @param {{ playerData?: unknown }} input */
  findMatch({ playerData, ...search }) {
    return this.#returns.after(async () => {
      await this.#connect()
      try {
        await this.#call("FindMatch", { ...search, returns: true })
        const { roomId, reservation, team, code, message } = await this.#answer("a match")
        if (code) throw new RoomraftError(code, message)
        this.team = team
        return await this.#enter("JoinRoom", { roomId, reservation, playerData })
      } catch (error) {
        // Or its ticket would be matched with the test's next player.
        if (!this.id) await this.#close()
        throw error
      }
    })
  }

  /** @param {string} type @param {unknown} data @param {unknown[]} more */
  send(type, data, ...more) {
    return this.#returns.after(async () => (checkData(data, more), this.#send(typeName(type), data)))
  }

  /** @param {string} type @param {unknown} data @param {unknown} [options] */
  request(type, data, options = {}) {
    return this.#returns.after(async () => (checkData(data, typeof options === "object" ? [] : [options]), this.#request(typeName(type), data)))
  }

  /** @param {unknown} input @param {number | undefined} seen */
  step(input, seen) {
    return this.send("$step", [++this.#lastStep, input, seen])
  }

  heard() {
    return this.#heard.splice(0)
  }

  /** @param {string} type @param {(data: any, type: string) => void} handler */
  onMessage(type, handler) {
    return this.#inbox.on(type, handler)
  }

  /** @param {string} name */
  timeLeft(name) {
    const deadline = this.#deadlines.get(name)
    return deadline === undefined ? undefined : Math.max(deadline - this.#node.now, 0)
  }

  leave() {
    return this.#returns.after(async () => {
      try {
        // A leave while offline counts too.
        if (this.status === "reconnecting" && this.#token) await this.takeSeatAgain()
        if (this.status === "playing") await this.#call("LeaveRoom", {})
      } finally {
        this.status = "left"
        await this.#close()
      }
    })
  }

  disconnect() {
    this.#returns.delete(this)
    return this.#returns.after(() => this.#close())
  }

  reconnect() {
    this.#returns.delete(this)
    return this.#returns.after(() => this.takeSeatAgain())
  }

  async takeSeatAgain() {
    if (this.status === "left") return
    await this.#close()
    await this.#connect()
    try {
      await (this.#token ? this.#takeSeat("ReconnectRoom", { sessionToken: this.#token, remembers: true, playerData: this.#playerData }) : this.#takeSeat("JoinRoom", { roomId: this.id, watch: true, playerData: this.#playerData }))
    } catch (error) {
      if (!(error instanceof RoomraftError) || error.code !== "NOT_FOUND") throw error
      // Or a test would take the last view for what the room has kept.
      if (this.#mayBeLost) this.state = this.own = undefined
      this.#endSeat(error.message)
    }
    for (const request of Array.from(this.#openRequests.values())) {
      if (this.status === "playing") await this.#send("$request", request)
    }
  }

  expectRestart() {
    this.#mayBeLost = true
    if (this.status === "playing") this.#returns.add(this)
  }

  /** @param {string} type @param {unknown} data */
  async #send(type, data) {
    if (this.status !== "playing") throw new RoomraftError("UNAVAILABLE", `${this.playerId} cannot send "${type}": its status is ${this.status}`)
    await this.#write([PACKET.message, "RoomMessage", { type, data }])
  }

  /** @param {string} type @param {unknown} data */
  async #request(type, data) {
    if (this.status !== "playing") return this.#send(type, data)
    const id = ++this.#lastRequest
    const [oldest = id] = this.#openRequests.keys()
    const request = { client: this.#client, id, oldest, type, data }
    this.#openRequests.set(id, request)
    try {
      await this.#send("$request", request)
      const response = await this.#answer(`the answer to request ${id}`, () => {
        if (this.status === "left") throw new RoomraftError("TIMEOUT", `"${type}" may or may not have been handled: ${this.reason}`)
      })
      if (response.error) throw new RoomraftError(response.error.code, response.error.message)
      return response.data
    } finally {
      this.#openRequests.delete(id)
    }
  }

  /** @param {string} call @param {Record<string, unknown>} input */
  async #enter(call, input) {
    this.#playerData = input.playerData
    await this.#takeSeat(call, input)
    if (this.status === "left" && this.state === undefined) throw new RoomraftError("REMOVED", String(this.reason))
    return this
  }

  async #close() {
    if (this.status === "playing") this.status = "reconnecting"
    this.#node.connections.delete(this.#connection)
    await this.#node.order({ close: this.#connection })
  }

  #connect() {
    this.#connection = ++lastNumber
    this.#node.connections.set(this.#connection, (packet, at) => this.#take(packet, at))
    return this.#node.order({ connect: [this.#connection, this.playerId, this.#login ?? null] })
  }

  /**
   * Repeats the call after a temporary refusal, as the client does.
   * @param {string} call @param {object} input
   */
  async #takeSeat(call, input) {
    /** @type {Error | undefined} */
    let refusal
    const attempt = () => this.#call(call, { ...input, counts: true }).catch((error) => {
      if (!TEMPORARY.includes(error.code)) throw error
      refusal = error
    })
    await this.#node.until(() => `a seat for ${this.playerId} (${refusal?.message})`, attempt)
  }

  /** @param {string} name @param {object} input */
  async #call(name, input) {
    const id = ++lastNumber
    await this.#write([PACKET.request, id, name, input])
    const [kind, , output, message] = await this.#answer(`the answer to call ${id}`)
    if (kind === PACKET.error) throw new RoomraftError(output, message)
    return output
  }

  /** @param {unknown[]} packet */
  #write(packet) {
    return this.#node.order({ send: [this.#connection, toJson(packet)] })
  }

  /** @param {string} key @param {() => void} [checkWait] Throws if the answer can no longer come. @returns {Promise<any>} */
  async #answer(key, checkWait) {
    const answer = await this.#node.until(() => `for ${this.playerId}, ${key}`, () => this.#answers.get(key) ?? checkWait?.())
    this.#answers.delete(key)
    return answer
  }

  /** @param {any[] | undefined} packet @param {number} at */
  #take(packet, at) {
    if (!packet) return this.#onSentAway()
    const [kind, name, data] = packet
    if (kind !== PACKET.message) {
      this.#answers.set(`the answer to call ${name}`, packet)
      // Here, since the room may end the seat before the caller continues.
      if (data?.sessionToken === undefined) return
      this.#token = data.sessionToken
      this.#mayBeLost = false
      this.#returns.delete(this)
      Object.assign(this, { id: data.roomId, playerId: data.playerId, status: "playing" })
    } else if (name === "$match" || name === "$unmatched") this.#answers.set("a match", data)
    else if (name === "$timers") this.#deadlines = new Map(Object.entries(data).map(([timer, ms]) => [timer, at + ms]))
    else if (name === "$tick" && data.length > 2) this.#lastStep = data[2] + data[3]
    else if (name === "$redirect") this.#onSentAway()
    else if (name === "$recent") this.#takeRecent(data)
    else if (name === "RoomMessage") this.#takeMessage(data)
  }

  /** @param {import("../src/reliable.js").Recent} recent */
  #takeRecent(recent) {
    if (this.#seen.catchUp(recent, !this.#token)) this.#takeMessage({ type: MISSED, data: {} })
    for (const message of recent.messages ?? []) this.#takeMessage({ ...message, late: message.type !== MISSED })
  }

  /** @param {import("../src/reliable.js").RoomMessage} message */
  #takeMessage(message) {
    const { type, data } = message
    if (!this.#seen.add(message)) return
    if (type === "$state") {
      if (message.whole) this.own = undefined
      this.state = updated(this.state, message, { freezeState: true })
    } else if (type === "$response") {
      if (this.#openRequests.delete(data.id)) this.#answers.set(`the answer to request ${data.id}`, data)
    } else if (type === "$own") {
      this.own = updated(this.own, message, { freezeState: true })
      this.#inbox.deliver(type, this.own)
    } else {
      if (type !== "$left") this.#heard.push([type, data])
      else if (data.canReconnect) this.#onSentAway()
      else this.#endSeat(data.reason)
      this.#inbox.deliver(type, data, message.run !== undefined, message.late)
    }
  }

  #onSentAway() {
    if (this.status !== "playing") return
    this.status = "reconnecting"
    this.#mayBeLost = true
    this.#returns.add(this)
  }

  /** @param {string} reason */
  #endSeat(reason) {
    this.status = "left"
    this.reason = reason
  }
}
