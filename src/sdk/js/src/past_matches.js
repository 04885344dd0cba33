// What a client remembers of its matches for later searches. No timers or I/O.

const REMEMBERED_MAX = 8

export class PastMatches {
  /** @type {string[] | undefined} The queue knows a player without a login only by these. */
  roomIds
  /** @type {{ queue: string, resume?: string }[]} Of matches that have not filled. */
  #waits = []

  /** @param {string} roomId */
  add(roomId) {
    this.roomIds = (this.roomIds ?? []).filter((other) => other !== roomId).concat(roomId).slice(-REMEMBERED_MAX)
  }

  /** @param {string} queue @param {string} [resume] */
  keepWait(queue, resume) {
    this.#waits = this.#waits.concat({ queue, resume }).slice(-REMEMBERED_MAX)
  }

  /**
   * The token that proves how long the player has waited for a match that has not filled.
   * @param {string} queue
   */
  takeWait(queue) {
    const at = this.#waits.findIndex((wait) => wait.queue === queue)
    return at < 0 ? undefined : this.#waits.splice(at, 1)[0].resume
  }
}
