import { isTemporary, RoomraftError } from "./error.js"
import { notify } from "./handlers.js"
import { CAPABILITIES, Room } from "./room.js"
import { Search } from "./search.js"

/** @typedef {import("../roomraft.js").MatchOptions} MatchOptions */
/** @typedef {import("./client.js").Config} Config */
/** @typedef {{ roomId: string, reservation: string, team: number }} MatchSeat */

const REQUEUE_TIMEOUT_MS = 60_000
/** Gives a backoff of up to a second. */
const SEAT_LOST_OUTAGE_MS = 4_000

/** A player's place in a queue, kept across connections. */
export class Ticket {
  #config
  #input
  #playerData
  #onWait
  #signal
  /** @type {string | undefined} Proves to the next server how long the player has waited. */
  #resume
  /** @type {Search | undefined} Stopping it also closes the connection that it has found. */
  #search

  /** @param {Config} config @param {string} queue @param {MatchOptions} options */
  constructor(config, queue, { playerData, onWait, signal, ...input }) {
    this.#config = config
    this.#input = { queue, ...input, addresses: true, reasons: true }
    this.#playerData = playerData
    this.#onWait = onWait
    this.#signal = signal
  }

  async findMatch() {
    const stop = () => this.#search?.stop()
    this.#signal?.addEventListener("abort", stop)
    try {
      for (let timeoutMs = this.#config.timeoutMs; ; timeoutMs = REQUEUE_TIMEOUT_MS) {
        this.#throwIfAborted()
        const search = (this.#search = new Search(this.#config))
        const seat = await this.#wait(search, timeoutMs)
        const room = seat && (await this.#join(seat))
        if (room) return room
        this.#throwIfAborted()
        await search.backOff(seat ? SEAT_LOST_OUTAGE_MS : 0)
      }
    } catch (error) {
      this.#throwIfAborted()
      throw error
    } finally {
      this.#signal?.removeEventListener("abort", stop)
    }
  }

  /** React Native's signals have neither this method nor a reason. */
  #throwIfAborted() {
    if (!this.#signal?.aborted) return
    const { reason = Object.assign(new Error("the search was aborted"), { name: "AbortError" }) } = this.#signal
    throw reason
  }

  /**
   * @param {Search} search
   * @param {number} timeoutMs
   * @returns {Promise<MatchSeat | undefined>} Nothing if the connection was lost.
   */
  async #wait(search, timeoutMs) {
    const { addresses } = this.#config
    const call = { name: "FindMatch", input: { ...this.#input, resume: this.#resume } }
    const { link } = await search.run(call, addresses.ordered(), timeoutMs)
    /** @type {Promise<MatchSeat | undefined>} */
    const outcome = new Promise((resolve, reject) => {
      const onMessage = (/** @type {string | symbol} */ name, /** @type {any} */ data) => {
        if (name === "$match") resolve(data)
        if (name === "$unmatched") reject(new RoomraftError(data.code, data.message, data.reason))
        if (name !== "$waiting") return
        const { resume = this.#resume, ...status } = data
        this.#resume = resume
        if (this.#onWait) notify([this.#onWait], status)
      }
      link.listen(onMessage, () => resolve(undefined))
    })
    const seat = await outcome.finally(() => link.close())
    if (!seat && !this.#signal?.aborted) addresses.onFailed(link.url)
    return seat
  }

  /**
   * Returns nothing if the seat is gone.
   * @param {MatchSeat} seat
   */
  async #join({ roomId, reservation, team }) {
    const input = { roomId, reservation, playerData: this.#playerData, ...CAPABILITIES }
    const room = await Room.enter(this.#config, { name: "JoinRoom", input }).catch((error) => {
      if (error.code !== "NOT_FOUND" && !isTemporary(error)) throw error
    })
    if (room && !this.#signal?.aborted) return Object.assign(room, { team })
    await room?.leave()
  }
}
