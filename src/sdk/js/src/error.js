/** @typedef {import("roomraft").RoomraftError} PublicError */

/** What a player reads instead of addresses, close codes and the names of calls. */
const SENTENCES = /** @type {Record<string, string | undefined>} */ ({
  CONNECTION_CLOSED: "There is no connection to the server.",
  TIMEOUT: "The server has not answered in time.",
  UNAVAILABLE: "The game is not available right now.",
})

/** The server's reason when another device or tab takes a seat. */
export const REPLACED = "another connection has taken this seat"

/** @implements {PublicError} */
export class RoomraftError extends Error {
  name = "RoomraftError"
  /** @type {number | undefined} */
  closeCode

  /** @param {string} code @param {string} message @param {string} [reason] */
  constructor(code, message, reason) {
    super(message)
    this.code = code
    this.reason = reason
    this.detail = message
  }
}

/**
 * An error whose message is for a player, if the network or a server is at fault. Its stack, which a console shows, has the detail.
 * @param {string} code @param {string} detail @param {string} [reason]
 */
export function failure(code, detail, reason, message = SENTENCES[code] ?? detail) {
  return Object.assign(new RoomraftError(code, detail, reason), { message })
}

/**
 * A room gives only a text when it removes a player. Two of these texts are the server's own.
 * @param {string} text
 */
export function removal(text) {
  if (text === "the match has not filled") return failure("REMOVED", text, "unfilled")
  if (text !== REPLACED) return failure("REMOVED", text)
  return failure("REMOVED", text, "replaced", "You are now playing in another tab, or on another device.")
}

/** The browser will never connect to this address, but may connect to another one. */
export class BlockedAddressError extends RoomraftError {}

/**
 * React Native's signals have neither this method nor a reason.
 * @param {AbortSignal} [signal]
 */
export function throwIfAborted(signal) {
  if (!signal?.aborted) return
  const { reason = Object.assign(new Error("the call was aborted"), { name: "AbortError" }) } = signal
  throw reason
}

/**
 * Whether another attempt or another server may succeed.
 * @param {unknown} error
 * @returns {error is RoomraftError}
 */
export function isTemporary(error) {
  const codes = ["UNAVAILABLE", "RATE_LIMITED", "TIMEOUT", "CONNECTION_CLOSED"]
  return error instanceof RoomraftError && codes.includes(error.code)
}
