import { notify } from "./handlers.js"
import { BINARY } from "./link.js"

/** Notices when a room has gone back to an earlier state than the one that this client has seen. */
export class Rollbacks {
  /** @type {Set<() => void>} */
  handlers = new Set()
  /** Whether the room has sent anything that it may not have saved. */
  #hasUnsaved = false
  /** @type {number | undefined} Spectators can be told of one restore several times. */
  #epoch

  /** @param {string | symbol} name @param {any} data A message from the server. */
  observe(name, data) {
    if (name === BINARY || (name === "RoomMessage" && data.type !== "$left")) this.#hasUnsaved = true
    if (name === "$saved") this.#hasUnsaved = false
    if (name !== "$restored" || data.epoch === this.#epoch) return
    this.#epoch = data.epoch
    if (this.#hasUnsaved) notify(this.handlers)
  }
}
