// The option `seatName`: the last seat of each name, for any tab of this browser.
import { isPage } from "./runtime.js"

/** @typedef {import("./kept_seats.js").KeptSeat} KeptSeat */

const PREFIX = "roomraft seat of "

/** @param {string | undefined} name @returns {KeptSeat | undefined} */
export function namedSeat(name) {
  try {
    return name && isPage() ? JSON.parse(globalThis.localStorage[PREFIX + name]) : undefined
  } catch {
    // There is none, or the browser blocks the storage.
    return undefined
  }
}

/** @param {string | undefined} name @param {KeptSeat} seat */
export function storeNamedSeat(name, seat) {
  try {
    if (name && isPage()) globalThis.localStorage[PREFIX + name] = JSON.stringify(seat)
  } catch {
    // A storage that is missing or full must not fail a join.
  }
}
