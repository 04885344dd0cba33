// The option `keepSeat`: hands the seats of a page to the page that a reload makes of it.
//
// A duplicated tab copies sessionStorage, and would take the seats away. So they are stored for any next page only between
// the two. A hidden tab may be discarded without an event, so it stores them too, but only for a page that was discarded.
import { isTemporary } from "./error.js"
import { namedSeat, storeNamedSeat } from "./named_seats.js"
import { MEMORY } from "./room.js"
import { isPage, warn } from "./runtime.js"

/** @typedef {import("./login.js").Login} Login */
/** @typedef {import("roomraft").Room & { team?: number }} KeptRoom */
/**
 * @typedef {object} KeptSeat
 * @property {string[]} keys The calls that resume it: the one that took it, and a join by the room's id or code.
 * @property {string} token
 * @property {number} [team]
 * @property {number} [user] See {@link Login.user}.
 * @property {import("./room.js").Memory} [memory]
 * @property {string[]} [addresses] Where it was played last, and other servers of that cluster.
 */
/**
 * @template R
 * @typedef {object} Taking
 * @property {string[]} urls The client's addresses.
 * @property {import("./address_book.js").AddressBook} book
 * @property {Login} [login]
 * @property {number} timeoutMs
 * @property {{ roomId?: unknown }} call What tells this call from others.
 * @property {AbortSignal} [signal]
 * @property {boolean} [newSeat]
 * @property {string} [seatName]
 * @property {(seat: KeptSeat) => Promise<KeptRoom>} resume
 * @property {() => Promise<R>} enter
 */

const RELOAD_KEY = "roomraft seats"
const DISCARD_KEY = "roomraft seats of a hidden page"
const KEPT_MAX = 16
/** The id of a private room is its type and its code. */
const PRIVATE_ID = /^[^:]+-([A-Z2-9]{8})$/

/** @type {KeptSeats | undefined} */
let ofPage

/** Those of all clients of this page. */
export function keptSeats() {
  return (ofPage ??= new KeptSeats())
}

export function canKeepSeats() {
  try {
    return isPage() && Boolean(globalThis.sessionStorage)
  } catch {
    // A browser that blocks cookies throws.
    return false
  }
}

export class KeptSeats {
  /** @type {Set<KeptSeat>} */
  #seats = new Set()
  /** @type {WeakSet<KeptSeat>} Those that a call of this page has taken. */
  #inUse = new WeakSet()
  /** @type {Promise<unknown> | undefined} Calls for a new seat wait for it, so that those of a double click stay in order. */
  #givingUp

  constructor() {
    try {
      const storage = globalThis.sessionStorage
      const wasDiscarded = /** @type {any} */ (globalThis.document)?.wasDiscarded
      const stored = storage.getItem(RELOAD_KEY) ?? (wasDiscarded ? storage.getItem(DISCARD_KEY) : null)
      this.#store(RELOAD_KEY, false)
      // The browser may show this very page again, from its cache.
      globalThis.addEventListener("pageshow", () => this.#store(RELOAD_KEY, false))
      globalThis.addEventListener("pagehide", () => this.#store(RELOAD_KEY, true))
      globalThis.addEventListener("visibilitychange", () => this.#storeIfHidden())
      this.#seats = new Set(JSON.parse(stored ?? "[]"))
      this.#storeIfHidden()
    } catch {
      warn("keepSeat needs a page with sessionStorage")
    }
  }

  /**
   * Resumes the seat that the same call had before the reload, or else takes a new one. With `newSeat`, it leaves that seat.
   * @template {KeptRoom} R
   * @param {Taking<R>} taking
   * @returns {Promise<R>}
   */
  async take({ urls, book, login, timeoutMs, call, signal, newSeat, seatName, resume, enter }) {
    // React's StrictMode aborts a call at once and repeats it. The seat is for the second call.
    if (signal && (await signal).aborted) return enter()
    const keyOf = (/** @type {object} */ named) => JSON.stringify([urls, named])
    const wanted = [call, { code: normalized(call.roomId ?? "") }].map(keyOf)
    // Another tab may be playing in the named seat, so a call for a new one leaves it alone.
    const named = (!newSeat && namedSeat(seatName)) || []
    const free = () => Array.from(this.#seats).concat(named).filter((seat) => !this.#inUse.has(seat) && wanted.some((key) => seat.keys.includes(key)))
    if (login && free().length) await login.refresh(timeoutMs)
    const former = free().find((seat) => !login || (seat.user ?? 0) === login.user)
    if (newSeat) await (this.#givingUp = Promise.all([this.#givingUp, former && this.#giveUp(former, resume)]))
    const resumed = former && !newSeat ? await this.#resume(former, resume) : undefined
    const room = /** @type {R} */ (resumed ?? (await enter()))
    const codes = Array.from(PRIVATE_ID.exec(room.id) ?? [], (code) => keyOf({ code: normalized(code) }))
    const keys = codes.concat(keyOf(call), keyOf({ roomId: room.id }))
    const taken = { keys, token: room.token, team: room.team, user: login?.user }
    storeNamedSeat(seatName, taken)
    this.#add(room, {
      ...taken,
      get memory() {
        return /** @type {any} */ (room)[MEMORY]
      },
      get addresses() {
        return book.remember(room.address)
      },
    })
    return room
  }

  /** @param {KeptRoom} room @param {KeptSeat} seat */
  #add(room, seat) {
    this.#seats.add(seat)
    this.#inUse.add(seat)
    this.#storeIfHidden()
    room.onStatus((status, { error }) => {
      // After an outage that was too long for the client, the server may still have the seat.
      if (status === "left") (isTemporary(error) ? this.#inUse : this.#seats).delete(seat)
      this.#storeIfHidden()
    })
  }

  /**
   * Returns nothing if the seat is gone.
   * @param {KeptSeat} seat @param {(seat: KeptSeat) => Promise<KeptRoom>} resume
   */
  async #resume(seat, resume) {
    let room
    this.#inUse.add(seat)
    try {
      room = Object.assign(await resume(seat), { team: seat.team })
    } catch (error) {
      this.#inUse.delete(seat)
      if (isTemporary(error)) throw error
    }
    this.#seats.delete(seat)
    return room
  }

  /** @param {KeptSeat} seat @param {(seat: KeptSeat) => Promise<KeptRoom>} resume */
  async #giveUp(seat, resume) {
    this.#seats.delete(seat)
    this.#storeIfHidden()
    // If the room cannot be reached, it frees the seat after its grace period.
    await resume(seat).then((room) => room.leave(), () => {})
  }

  #storeIfHidden() {
    this.#store(DISCARD_KEY, globalThis.document?.hidden)
  }

  /** @param {string} key @param {boolean} isWanted Otherwise the key is removed. */
  #store(key, isWanted) {
    try {
      globalThis.sessionStorage.removeItem(key)
      if (!isWanted) return
      const seats = Array.from(this.#seats).slice(-KEPT_MAX)
      // A hidden page goes on receiving, so an old memory would make the room repeat messages.
      const stored = key === DISCARD_KEY ? seats.map((seat) => ({ ...seat, memory: undefined })) : seats
      globalThis.sessionStorage.setItem(key, JSON.stringify(stored))
    } catch {
      // A storage that is missing or full must not fail a join.
    }
  }
}

/**
 * The server ignores case, spaces and dashes in a code.
 * @param {unknown} code
 */
function normalized(code) {
  return String(code).replace(/[\s\u2010-\u2015-]/g, "").toUpperCase()
}
