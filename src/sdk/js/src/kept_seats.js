// The option `keepSeat`: hands the seats of a page that has gone to the next page of this browser.
//
// Each seat is a record in localStorage. It is free once its page has said so at `pagehide`, or has lost its Web Lock in a
// crash or a discard. sessionStorage only names the tab, so that two tabs which reload together do not swap their seats.
import { isTemporary, RoomraftError } from "./error.js"
import { codeIn, normalized } from "./links.js"
import { hash } from "./login.js"
import { MEMORY, REPLACE } from "./room.js"
import { isPage, warn } from "./runtime.js"

/** @typedef {import("roomraft").Room & { team?: number } & Record<symbol, any>} KeptRoom */
/**
 * @typedef {object} KeptSeat
 * @property {string} token
 * @property {string[]} keys The calls that resume it: the one that took it, and a join by the room's id or code.
 * @property {number} user See `Login.user`.
 * @property {number} person A hash of its `seatName` or `playerData`.
 * @property {number} takenAt
 * @property {number} [team]
 * @property {import("./room.js").Memory} [memory]
 * @property {string[]} [addresses] Where it was played last, and other servers of that cluster.
 * @property {boolean} [isLeft] Its player has left, and no server has heard of that yet.
 */
/** @typedef {KeptSeat & { isFree: boolean, page: string, tab: string, hasLock: boolean, storedAt: number }} StoredSeat */
/**
 * @template R
 * @typedef {object} Taking
 * @property {string[]} urls The client's addresses.
 * @property {import("./address_book.js").AddressBook} book
 * @property {import("./login.js").Login} login
 * @property {boolean} [ignoresUser] Whether this tab's seat goes to any login.
 * @property {number} timeoutMs
 * @property {{ roomId?: unknown }} call What tells this call from others.
 * @property {import("./client.js").SeatOptions} options
 * @property {(seat: KeptSeat) => Promise<KeptRoom>} resume
 * @property {() => Promise<R>} enter
 */

const PREFIX = "roomraft kept "
const TAB_KEY = "roomraft tab"
/** The longest grace period. */
const KEPT_MS = 24 * 60 * 60 * 1000

/** @type {KeptSeats | undefined} */
let ofPage

/** @type {Record<string, string>} Stands in for a blocked localStorage, so that this page still returns after a long outage. */
const inMemory = {}

/** Those of all clients of this page. @param {boolean} [isAskedFor] */
export function keptSeats(isAskedFor) {
  if (!ofPage && isAskedFor && records() === inMemory) warn("keepSeat needs a page with localStorage")
  return (ofPage ??= new KeptSeats())
}

export class KeptSeats {
  #page = `${Math.random()}`
  #tab = attempt(() => globalThis.sessionStorage.getItem(TAB_KEY)) ?? this.#page
  /** @type {Map<string, { current: () => KeptSeat, room?: KeptRoom }>} The seats that this page is in or resumes, by token. */
  #playing = new Map()
  #lastTakenAt = 0
  #hasLock = false
  /** @type {(value?: unknown) => void} */
  #unlock = () => {}
  /** @type {Promise<unknown> | undefined} Calls for a new seat wait for it, so that those of a double click stay in order. */
  #givingUp

  constructor() {
    globalThis.addEventListener?.("pagehide", () => {
      attempt(() => globalThis.sessionStorage.setItem(TAB_KEY, this.#tab))
      this.#storeAll(true)
      this.#unlock()
    })
    // The browser may show this very page again, from its cache.
    globalThis.addEventListener?.("pageshow", (event) => event.persisted && this.#open())
    globalThis.addEventListener?.("storage", () => this.#endTakenSeats())
    this.#open()
  }

  /**
   * Resumes the seat that this player has for the call, or else takes a new one. With `newSeat`, it leaves this tab's.
   * @template {import("roomraft").Room} R
   * @param {Taking<R>} taking
   * @returns {Promise<R>}
   */
  async take({ urls, book, login, ignoresUser, timeoutMs, call, options, resume, enter }) {
    const { signal, newSeat, seatName, playerData } = options
    // React's StrictMode aborts a call at once and repeats it. The seat is for the second call.
    if (signal && (await signal).aborted) return enter()
    const keyOf = (/** @type {object} */ named) => JSON.stringify([urls, named])
    const wanted = [call, { code: normalized(call.roomId ?? "") }].map(keyOf)
    const fitting = () => stored().filter((seat) => !this.#playing.has(seat.token) && wanted.some((key) => seat.keys.includes(key)))
    const person = hash(JSON.stringify(seatName ? { seatName } : [playerData]))
    const [locks] = fitting().length ? await Promise.all([heldLocks(), ignoresUser || login.refresh(timeoutMs)]) : []
    const isFree = (/** @type {StoredSeat} */ seat) => seat.isFree || (seat.hasLock && locks?.includes(PREFIX + seat.page) === false)
    const seats = fitting().filter((seat) => !seat.isLeft)
    const ofTab = seats.find((seat) => seat.tab === this.#tab && isFree(seat) && (ignoresUser || seat.user === login.user))
    const isMine = (/** @type {StoredSeat} */ seat) => seat.user === login.user && (seat.user ? !ignoresUser : seat.person === person)
    const isNamed = (/** @type {StoredSeat} */ seat) => seatName && seat.person === person && (ignoresUser || seat.user === login.user)
    const former = newSeat ? undefined : (ofTab ?? seats.filter((seat) => isNamed(seat) || (isMine(seat) && isFree(seat))).pop())
    const unwanted = fitting().filter((seat) => (seat.isLeft ? seat.page !== this.#page : newSeat && seat.token === ofTab?.token))
    const resuming = former && this.#resume(former, resume)
    if (newSeat || unwanted.length) await (this.#givingUp = Promise.all([this.#givingUp, Promise.all(unwanted.map((seat) => giveUp(seat, resume)))]))
    const resumed = resuming && (await resuming)
    const room = /** @type {R & KeptRoom} */ (resumed ?? (await enter()))
    const own = codeIn(room.id).map((code) => keyOf({ code })).concat(keyOf(call), keyOf({ roomId: room.id }))
    const earlier = resumed && former
    const keys = Array.from(new Set(own.concat(earlier?.keys ?? [])))
    const takenAt = earlier?.takenAt ?? (this.#lastTakenAt = Math.max(Date.now(), this.#lastTakenAt + 1))
    const seat = { token: room.token, keys, user: login.user, person, takenAt, team: room.team }
    this.#add(room, () => ({ ...seat, memory: room[MEMORY], addresses: book.remember(room.address) }))
    return room
  }

  /**
   * Keeps a seat that was left until a server has heard of that, in case this page closes first.
   * @param {string} token @param {Promise<unknown>} delivery
   */
  onLateLeave(token, delivery) {
    const seat = read(token)
    this.#playing.delete(token)
    if (seat) this.#store({ ...seat, isLeft: true }, true)
    delivery.then(() => forget(token), () => {})
  }

  /** @param {KeptRoom} room @param {() => KeptSeat} current */
  #add(room, current) {
    const { token } = room
    this.#playing.set(token, { current, room })
    this.#store(current(), false)
    room.onStatus((status, { error }) => {
      if (status !== "left" || !this.#playing.delete(token)) return
      // After an outage that was too long for the client, the server may still have the seat.
      if (read(token)?.page === this.#page) isTemporary(error) ? this.#store(current(), true) : forget(token)
    })
  }

  /**
   * Returns nothing if the seat is gone.
   * @param {KeptSeat} seat @param {(seat: KeptSeat) => Promise<KeptRoom>} resume
   */
  async #resume(seat, resume) {
    this.#playing.set(seat.token, { current: () => seat })
    this.#store(seat, false)
    try {
      return Object.assign(await resume(seat), { team: seat.team })
    } catch (error) {
      this.#playing.delete(seat.token)
      if (error instanceof RoomraftError && !isTemporary(error)) return forget(seat.token)
      this.#store(seat, true)
      throw error
    }
  }

  #open() {
    // A duplicate of this tab must get another name.
    attempt(() => globalThis.sessionStorage.removeItem(TAB_KEY))
    this.#hasLock = false
    this.#endTakenSeats()
    this.#storeAll(false)
    const hold = () => {
      this.#hasLock = true
      this.#storeAll(false)
      return new Promise((unlock) => (this.#unlock = unlock))
    }
    if (isPage()) globalThis.navigator?.locks?.request(PREFIX + this.#page, hold).catch(() => {})
  }

  /** Both tabs have the same token, so the server would let this one take the seat back. Back within a tab may do so. */
  #endTakenSeats() {
    for (const [token, { room }] of Array.from(this.#playing)) {
      if ((read(token)?.tab ?? this.#tab) !== this.#tab) room?.[REPLACE]()
    }
  }

  /** @param {boolean} isFree */
  #storeAll(isFree) {
    for (const { current } of this.#playing.values()) this.#store(current(), isFree)
  }

  /** @param {KeptSeat} seat @param {boolean} isFree */
  #store(seat, isFree) {
    // This page goes on receiving, so its memory would make the room repeat messages.
    const memory = isFree ? seat.memory : undefined
    const record = { ...seat, memory, isFree, page: this.#page, tab: this.#tab, hasLock: this.#hasLock, storedAt: Date.now() }
    attempt(() => (records()[PREFIX + seat.token] = JSON.stringify(record)))
  }
}

/**
 * If the room cannot be reached, it frees the seat after its grace period.
 * @param {KeptSeat} seat @param {(seat: KeptSeat) => Promise<KeptRoom>} resume
 */
function giveUp(seat, resume) {
  forget(seat.token)
  return resume(seat).then((room) => room.leave(), () => {})
}

/** Oldest first. Removes those that are too old. */
function stored() {
  const seats = Object.keys(records()).flatMap((key) => (key.startsWith(PREFIX) && read(key.slice(PREFIX.length))) || [])
  return seats.filter((seat) => Date.now() - seat.storedAt < KEPT_MS || forget(seat.token)).sort((one, other) => one.takenAt - other.takenAt)
}

/** @param {string} token @returns {StoredSeat | undefined} */
function read(token) {
  return attempt(() => JSON.parse(records()[PREFIX + token]))
}

/** @param {string} token @returns {undefined} */
function forget(token) {
  delete records()[PREFIX + token]
}

/** @returns {Record<string, string>} */
function records() {
  return attempt(() => globalThis.localStorage) ?? inMemory
}

/** A page on plain `http:` has none. */
async function heldLocks() {
  const locks = await globalThis.navigator?.locks?.query().catch(() => {})
  return locks?.held?.map(({ name }) => name)
}

/**
 * A storage that is blocked or full must not fail a join.
 * @template T @param {() => T} use
 */
function attempt(use) {
  try {
    return isPage() ? use() : undefined
  } catch {
    return undefined
  }
}
