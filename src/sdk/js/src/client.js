// The entry point. roomraft.d.ts documents the API.
//
//   Client ─ Room: a seat, kept across connections
//              ├ Search: retries a request and follows redirects
//              │   ├ AddressBook: which servers to try, in which order
//              │   └ Connector, Probe: open connections
//              ├ Link, Heartbeat: one WebSocket
//              ├ Inbox, Outbox: messages to and from the page
//              └ Reader: decodes the room's state
import { resolveAddress, withoutQuery } from "./address.js"
import { AddressBook } from "./address_book.js"
import { within } from "./countdown.js"
import { throwIfAborted } from "./error.js"
import { toJson } from "./json.js"
import { keptSeats } from "./kept_seats.js"
import { roomIn } from "./links.js"
import { Login } from "./login.js"
import { checkOptions, CREATE_OPTIONS, JOIN_OPTIONS, MATCH_OPTIONS, WATCH_OPTIONS } from "./options.js"
import { PastMatches } from "./past_matches.js"
import { Probe } from "./probe.js"
import { GIVE_UP, Room } from "./room.js"
import { RoomList } from "./room_list.js"
import { isPage, warn } from "./runtime.js"
import { Search } from "./search.js"
import { Ticket } from "./ticket.js"

export { RoomraftError } from "./error.js"
export { showStatus } from "./status_bar.js"

/** @typedef {import("roomraft").Client} PublicClient */
/** @typedef {import("roomraft").ClientOptions} ClientOptions */
/** @typedef {import("./kept_seats.js").KeptSeat} KeptSeat */
/** @typedef {Pick<import("roomraft").JoinOptions, "signal" | "newSeat" | "seatName" | "playerData">} SeatOptions */
/**
 * What the rooms and searches of one client share.
 * @typedef {object} Config
 * @property {new (url: string) => any} Socket
 * @property {ClientOptions["token"]} token
 * @property {AddressBook} addresses
 * @property {boolean} [immutableState]
 * @property {boolean} [freezeState]
 * @property {boolean} [keepMessages]
 * @property {object} capabilities Part of each request for a seat.
 * @property {number} timeoutMs For a call of the API, including retries.
 * @property {number} attemptMs For one handshake or request.
 * @property {number} handshakeMs How long the last successful handshake took.
 * @property {boolean} isFirefox
 * @property {Probe} [probe]
 * @property {PastMatches} pastMatches
 * @property {(token: string) => void} leaveLater Frees a seat whose leave no server has heard.
 * @property {() => object} describeAttempt Tells a room which call is the latest, and which seats this client has left.
 * @property {Set<Ticket>} [singleSearches] The running searches, with the option `singleSearch`.
 */

const CAPABILITIES = { reservations: true, compactState: true, addresses: true, reasons: true, counts: true }
const DEFAULT_TIMEOUT_MS = 10_000
/** How long a call waits for the earlier leaves. */
const LEAVES_WAIT_MS = 3_000
const LATE_LEAVE_TIMEOUT_MS = 60_000

/** @param {string | readonly string[]} addresses @param {ClientOptions} options */
export function createClient(addresses, options = {}) {
  return new Client(addresses, options)
}

/** @implements {PublicClient} */
export class Client {
  /** @type {Config} */
  #config
  /** @type {Set<string>} */
  #warnedFilters = new Set()
  /** @type {import("./kept_seats.js").KeptSeats | undefined} With the option `keepSeat`. */
  #keptSeats
  /** The given addresses, without logins. */
  #urls
  #login
  /** A page that has asked for `keepSeat` may renew a token that names no user. */
  #ignoresUser
  /** @type {Map<object, string>} The rooms that this client is in, each with its call. */
  #calls = new Map()
  /** @type {Map<string, { search: Search, over: Promise<unknown> }>} The leaves that no server has heard yet, by token. */
  #leaves = new Map()
  #id = Math.floor(Math.random() * 2 ** 32)
  #attempts = 0

  /** @param {string | readonly string[]} addresses @param {ClientOptions} options */
  constructor(addresses, options = {}) {
    const { WebSocket: Socket = globalThis.WebSocket, token, timeoutMs = DEFAULT_TIMEOUT_MS } = options
    const urls = [addresses ?? []].flat().map(resolveAddress)
    if (!urls.length) throw new TypeError("a Client needs the address of a server, such as wss://play.example.com")
    if (!Socket) throw new TypeError("there is no WebSocket here: pass a class, as in new Client(address, { WebSocket })")
    if (!(timeoutMs > 0)) throw new TypeError("timeoutMs must be a positive number")
    const attemptMs = Math.max(timeoutMs, DEFAULT_TIMEOUT_MS)
    const isFirefox = Socket === globalThis.WebSocket && /Firefox\//.test(globalThis.navigator?.userAgent)
    const probe = isFirefox ? new Probe() : undefined
    if (options.keepSeat ?? isPage()) this.#keptSeats = keptSeats(options.keepSeat)
    this.#login = new Login(token, urls)
    this.#ignoresUser = options.keepSeat
    this.#urls = urls.map(withoutQuery)
    const book = new AddressBook(urls)
    const { immutableState = true, freezeState = immutableState, listShifts = true, keepMessages = true, singleSearch = true } = options
    const queues = { pastMatches: new PastMatches(), singleSearches: singleSearch ? new Set() : undefined }
    // A page that writes into its state would spoil the predictions.
    const capabilities = { ...CAPABILITIES, ...(listShifts && { listShifts: true }), ...(listShifts && freezeState && { motion: true }) }
    const states = { immutableState: immutableState || freezeState, freezeState, keepMessages, capabilities }
    const connections = { Socket, token: this.#login.token, addresses: book, timeoutMs, attemptMs, handshakeMs: 0, isFirefox, probe }
    const describeAttempt = () => ({ attempt: [this.#id, ++this.#attempts], left: this.#leaves.size ? Array.from(this.#leaves.keys()) : undefined })
    this.#config = { ...connections, ...states, ...queues, describeAttempt, leaveLater: (seat) => this.#leaveLater(seat) }
  }

  get [Symbol.toStringTag]() {
    return "Client"
  }

  /** @type {PublicClient["joinOrCreate"]} */
  joinOrCreate(roomType, options = {}) {
    return this.#joinByType({ roomType }, options)
  }

  /** @type {PublicClient["create"]} */
  create(roomType, options = {}) {
    return this.#joinByType({ create: roomType }, { ...options, newSeat: options.newSeat ?? true })
  }

  /** @type {PublicClient["join"]} */
  async join(roomId, options = {}) {
    checkOptions(options, JOIN_OPTIONS)
    return this.#join({ roomId: roomIn(roomId), playerData: options.playerData }, options)
  }

  /** @type {PublicClient["joinNamed"]} */
  async joinNamed(roomType, key, options = {}) {
    checkOptions(options, JOIN_OPTIONS)
    // JSON omits `undefined`, which would make this a join by type.
    return this.#join({ roomType, roomKey: key ?? "", playerData: options.playerData }, options)
  }

  /** @type {PublicClient["watch"]} */
  async watch(roomId, options = {}) {
    checkOptions(options, WATCH_OPTIONS)
    return this.#join({ roomId: roomIn(roomId), watch: true, playerData: options.playerData })
  }

  /** @type {PublicClient["findMatch"]} */
  async findMatch(queue, options = {}) {
    checkOptions(options, MATCH_OPTIONS)
    const { newSeat, seatName, onWait, signal, ...input } = options
    const rest = { ...copyOf(input), onWait, signal }
    const enter = (/** @type {boolean} */ returns) => Ticket.findMatch(this.#config, queue, rest, returns)
    return this.#take({ queue }, enter, { signal, newSeat, seatName, playerData: rest.playerData })
  }

  /** @type {PublicClient["reconnect"]} */
  reconnect(token) {
    return this.#reconnect(token)
  }

  /** @type {PublicClient["list"]} */
  async list(query = {}) {
    this.#checkFilter(query?.metadata)
    const limit = query?.limit ?? Infinity
    // By id: a room can move to the next page between two requests.
    const found = new Map()
    for (let page = copyOf(query); ; ) {
      const { rooms, nextOffset } = await this.#request("ListRooms", page)
      for (const room of rooms) found.set(room.roomId, room)
      if (!nextOffset || found.size >= limit) return Array.from(found.values())
      page = { ...page, offset: nextOffset, limit: query?.limit && limit - found.size }
    }
  }

  /** @type {PublicClient["watchRooms"]} */
  watchRooms(query, handler) {
    if (typeof handler !== "function") throw new TypeError("watchRooms takes a query and a function: watchRooms({ type }, (rooms) => …)")
    this.#checkFilter(query?.metadata)
    return new RoomList(this.#config, copyOf(query ?? {}), handler).start()
  }

  /** @type {PublicClient["info"]} */
  info(roomId) {
    return this.#request("GetRoomInfo", { roomId: roomIn(roomId) })
  }

  /** @param {string} token @param {KeptSeat} [kept] */
  #reconnect(token, kept) {
    const { addresses, capabilities, pastMatches } = this.#config
    const memory = kept?.memory
    const input = { sessionToken: token, ...capabilities, ...(memory && { remembers: true, playerData: memory.playerData }) }
    const call = { name: "ReconnectRoom", input }
    const urls = kept && addresses.recall(kept.addresses ?? [])
    // It may be a match.
    return Room.enter(this.#config, call, { onEnd: (roomId) => pastMatches.add(roomId), urls, kept })
  }

  /** @param {object} target @param {import("roomraft").JoinOptions} options */
  async #joinByType(target, options) {
    checkOptions(options, CREATE_OPTIONS)
    const { metadata, signal, newSeat, seatName, ...rest } = options
    this.#checkFilter(metadata)
    return this.#join({ ...target, ...rest, query: metadata && { metadata } }, { signal, newSeat, seatName })
  }

  /** @param {Record<string, unknown>} given @param {SeatOptions} options */
  #join(given, { signal, newSeat, seatName } = {}) {
    const input = copyOf(given)
    const { roomType, create, roomId, roomKey, query, playerData } = input
    const { capabilities } = this.#config
    const enter = (/** @type {boolean | undefined} */ returns) => Room.enter(this.#config, { name: "JoinRoom", input: { ...input, returns, ...capabilities } }, { signal })
    if (input.watch) return enter(undefined)
    const isByType = roomType !== undefined && roomKey === undefined
    const call = { roomType, create, roomId, roomKey, query, private: input.private || undefined }
    return this.#take(call, (returns) => enter(isByType ? returns : undefined), { signal, newSeat, seatName, playerData })
  }

  /**
   * Takes the seat that this browser keeps for the call, or else lets the server find the login's or a new one.
   * @template {import("roomraft").Room} R
   * @param {object} call @param {(returns: boolean) => Promise<R>} ask @param {SeatOptions} options
   */
  async #take(call, ask, options) {
    const { addresses: book, timeoutMs } = this.#config
    if (this.#leaves.size) await within(LEAVES_WAIT_MS, Promise.all(Array.from(this.#leaves.values(), ({ search, over }) => (search.wake(), over))))
    const key = JSON.stringify(call)
    const enter = () => ask(!options.newSeat && !this.#leaves.size && !Array.from(this.#calls.values()).includes(key))
    const resume = async (/** @type {KeptSeat} */ seat) => {
      const room = /** @type {import("./kept_seats.js").KeptRoom} */ (await this.#reconnect(seat.token, seat))
      if (options.signal?.aborted) await room[GIVE_UP]()
      throwIfAborted(options.signal)
      return room
    }
    const taking = { urls: this.#urls, book, login: this.#login, ignoresUser: this.#ignoresUser, timeoutMs, call, options, resume, enter }
    const room = await (this.#keptSeats?.take(taking) ?? enter())
    this.#calls.set(room, key)
    room.onStatus((status) => status === "left" && this.#calls.delete(room))
    return room
  }

  /** @param {string} sessionToken */
  #leaveLater(sessionToken) {
    const { addresses, capabilities } = this.#config
    const search = new Search(this.#config)
    const found = search.run({ name: "ReconnectRoom", input: { sessionToken, ...capabilities } }, addresses.ordered(), LATE_LEAVE_TIMEOUT_MS)
    const delivery = found.then(({ link }) => link.request("LeaveRoom", {}).finally(() => link.close()))
    this.#keptSeats?.onLateLeave(sessionToken, delivery)
    this.#leaves.set(sessionToken, { search, over: delivery.catch(() => {}).then(() => this.#leaves.delete(sessionToken)) })
  }

  /** @param {string} name @param {object} input */
  async #request(name, input) {
    const { addresses, timeoutMs } = this.#config
    const { link, response } = await new Search(this.#config).run({ name, input }, addresses.ordered(), timeoutMs)
    link.close()
    return response
  }

  /**
   * JSON omits `undefined`, so the server cannot notice this mistake.
   * @param {Record<string, unknown>} [metadata]
   */
  #checkFilter(metadata) {
    for (const [key, value] of Object.entries(metadata ?? {})) {
      if (value !== undefined || this.#warnedFilters.has(key)) continue
      this.#warnedFilters.add(key)
      warn(`the filter metadata.${key} is undefined, so it matches every room`)
    }
  }
}

/**
 * Data that cannot be sent fails the call at once, and each retry sends the same.
 * @param {unknown} input
 */
function copyOf(input) {
  return JSON.parse(toJson(input))
}
