// The option `keepSeat`: hands the seats of a page to the page that a reload makes of it.
//
// They are in sessionStorage only between the two. A duplicated tab copies that storage, and would take the seats away.
import { isTemporary } from "./error.js"
import { warn } from "./runtime.js"

/** @typedef {import("roomraft").Room & { team?: number }} KeptRoom */
/**
 * @typedef {object} KeptSeat
 * @property {string[]} keys The calls that resume it: the one that took it, and a join by the room's id.
 * @property {string} token
 * @property {number} [team]
 * @property {string[]} [addresses] Where it was played last, and other servers of that cluster.
 */

const STORAGE_KEY = "roomraft seats"
const KEPT_MAX = 16

/** @type {Set<KeptSeat> | undefined} Of all clients of this page. */
let keptSeats
/** @type {WeakSet<KeptSeat>} Those that a call of this page has taken. */
const seatsInUse = new WeakSet()

/**
 * Resumes the seat that the same call had before the reload, or else takes a new one.
 * @template {KeptRoom} R
 * @param {string[]} urls The client's addresses.
 * @param {import("./address_book.js").AddressBook} book
 * @param {object} call What tells this call from others.
 * @param {(seat: KeptSeat) => Promise<KeptRoom>} resume
 * @param {() => Promise<R>} enter
 * @returns {Promise<R>}
 */
export async function keepSeat(urls, book, call, resume, enter) {
  const seats = (keptSeats ??= loadSeats())
  const keyOf = (/** @type {object} */ named) => JSON.stringify([urls, named])
  const former = Array.from(seats).find((seat) => !seatsInUse.has(seat) && seat.keys.includes(keyOf(call)))
  const room = /** @type {R} */ ((former && (await resumeSeat(seats, former, resume))) ?? (await enter()))
  const seat = {
    keys: [keyOf(call), keyOf({ roomId: room.id })],
    token: room.token,
    team: room.team,
    get addresses() {
      return book.remember(room.address)
    },
  }
  seats.add(seat)
  seatsInUse.add(seat)
  // After an outage that was too long for the client, the server may still have the seat.
  room.onStatus((status, { error }) => status === "left" && (isTemporary(error) ? seatsInUse : seats).delete(seat))
  return room
}

/**
 * Returns nothing if the seat is gone.
 * @param {Set<KeptSeat>} seats @param {KeptSeat} seat @param {(seat: KeptSeat) => Promise<KeptRoom>} resume
 */
async function resumeSeat(seats, seat, resume) {
  let room
  seatsInUse.add(seat)
  try {
    room = Object.assign(await resume(seat), { team: seat.team })
  } catch (error) {
    seatsInUse.delete(seat)
    if (isTemporary(error)) throw error
  }
  seats.delete(seat)
  return room
}

function loadSeats() {
  /** @type {Set<KeptSeat>} */
  const seats = new Set()
  try {
    const storage = globalThis.sessionStorage
    const stored = storage.getItem(STORAGE_KEY)
    const clear = () => storage.removeItem(STORAGE_KEY)
    clear()
    // The browser may show this very page again, from its cache.
    globalThis.addEventListener("pageshow", clear)
    globalThis.addEventListener("pagehide", () => storage.setItem(STORAGE_KEY, JSON.stringify(Array.from(seats).slice(-KEPT_MAX))))
    for (const seat of JSON.parse(stored ?? "[]")) seats.add(seat)
  } catch {
    warn("keepSeat needs sessionStorage")
  }
  return seats
}
