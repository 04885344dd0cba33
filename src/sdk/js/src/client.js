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
import { toJson } from "./json.js"
import { canKeepSeats, keptSeats } from "./kept_seats.js"
import { Login } from "./login.js"
import { checkOptions, CREATE_OPTIONS, JOIN_OPTIONS, MATCH_OPTIONS, WATCH_OPTIONS } from "./options.js"
import { PastMatches } from "./past_matches.js"
import { Probe } from "./probe.js"
import { Room } from "./room.js"
import { RoomList } from "./room_list.js"
import { warn } from "./runtime.js"
import { Search } from "./search.js"
import { Ticket } from "./ticket.js"

export { RoomraftError } from "./error.js"
export { showStatus } from "./status_bar.js"

/** @typedef {import("roomraft").Client} PublicClient */
/** @typedef {import("roomraft").ClientOptions} ClientOptions */
/** @typedef {import("./kept_seats.js").KeptSeat} KeptSeat */
/** @typedef {Pick<import("roomraft").JoinOptions, "signal" | "newSeat" | "seatName">} SeatOptions */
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
 * @property {Set<Ticket>} [singleSearches] The running searches, with the option `singleSearch`.
 */

const CAPABILITIES = { reservations: true, compactState: true, addresses: true, reasons: true, counts: true }
const DEFAULT_TIMEOUT_MS = 10_000
/** Players paste an invitation where a page asks for its code. */
const INVITATION = /^\s*https?:\/\/[^#]*#(\S+)\s*$/i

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
  /** @type {Login | undefined} None if the page has asked for `keepSeat`: it may renew a token that names no user. */
  #login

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
    if (options.keepSeat ?? canKeepSeats()) this.#keptSeats = keptSeats()
    if (this.#keptSeats && !options.keepSeat) this.#login = new Login(token, urls)
    this.#urls = urls.map(withoutQuery)
    const book = new AddressBook(urls)
    const { immutableState = true, freezeState = immutableState, listShifts = true, keepMessages = true, singleSearch = true } = options
    const queues = { pastMatches: new PastMatches(), singleSearches: singleSearch ? new Set() : undefined }
    const capabilities = { ...CAPABILITIES, listShifts: listShifts ? true : undefined }
    const states = { immutableState: immutableState || freezeState, freezeState, keepMessages, capabilities }
    this.#config = { Socket, token: this.#login?.token ?? token, addresses: book, ...states, timeoutMs, attemptMs, handshakeMs: 0, isFirefox, probe, ...queues }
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
    return this.#join({ roomId: INVITATION.exec(roomId)?.[1] ?? roomId, playerData: options.playerData }, options)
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
    return this.#join({ roomId, watch: true, playerData: options.playerData })
  }

  /** @type {PublicClient["findMatch"]} */
  async findMatch(queue, options = {}) {
    checkOptions(options, MATCH_OPTIONS)
    const { newSeat, seatName, onWait, signal, ...input } = options
    const rest = { ...copyOf(input), onWait, signal }
    return this.#keep({ queue }, () => Ticket.findMatch(this.#config, queue, rest), { signal, newSeat, seatName })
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
    return this.#request("GetRoomInfo", { roomId })
  }

  /** @param {string} token @param {KeptSeat} [kept] */
  #reconnect(token, kept) {
    const { addresses, capabilities, pastMatches } = this.#config
    const memory = kept?.memory
    const input = { sessionToken: token, ...capabilities, ...(memory && { remembers: true, playerData: memory.playerData }) }
    const call = { name: "ReconnectRoom", input, mayBeReserved: !kept }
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
    const enter = () => Room.enter(this.#config, { name: "JoinRoom", input: { ...input, ...this.#config.capabilities } }, { signal })
    return input.watch ? enter() : this.#keep({ ...input, playerData: undefined, options: undefined }, enter, { signal, newSeat, seatName })
  }

  /**
   * @template {import("roomraft").Room} R
   * @param {object} call @param {() => Promise<R>} enter @param {SeatOptions} options
   */
  #keep(call, enter, { signal, newSeat, seatName }) {
    const { addresses, timeoutMs } = this.#config
    const resume = async (/** @type {KeptSeat} */ seat) => {
      const room = await this.#reconnect(seat.token, seat)
      if (!signal?.aborted) return room
      await room.leave()
      // `enter` then rejects as the signal asks.
      throw signal.reason
    }
    return this.#keptSeats?.take({ urls: this.#urls, book: addresses, login: this.#login, timeoutMs, call, signal, newSeat, seatName, resume, enter }) ?? enter()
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
