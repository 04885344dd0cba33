/** @typedef {{ type: string, data: any, whole?: boolean, run?: string, n?: number }} RoomMessage A reliable one has `run` and `n`. */

export const MISSED = "$missed"

/** Knows which reliable messages a seat has had: the room repeats all that it keeps after each return. */
export class SeenMessages {
  /** @type {Map<string, number>} The highest number of each run. Each start of the room is another run. */
  #highest = new Map()

  /**
   * Returns whether the game has yet to get this message.
   * @param {RoomMessage} message
   */
  add({ run, n = 0 }) {
    if (run === undefined) return true
    if (n <= (this.#highest.get(run) ?? 0)) return false
    this.#highest.set(run, n)
    return true
  }
}

/**
 * The messages of a `$recent`. `$missed` takes the number of the last dropped one, so a client that has had that skips it.
 * @param {{ dropped?: { run: string, n: number }, messages: RoomMessage[] }} recent
 * @returns {RoomMessage[]}
 */
export function recentMessages({ dropped, messages }) {
  /** @type {RoomMessage} */
  const missed = { ...dropped, type: MISSED, data: {} }
  return dropped ? [missed].concat(messages) : messages
}
