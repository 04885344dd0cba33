import { failure, isTemporary, RoomraftError, throwIfAborted } from "./error.js"
import { notify } from "./handlers.js"
import { GIVE_UP, Room } from "./room.js"
import { Search } from "./search.js"

/** @typedef {import("roomraft").MatchOptions} MatchOptions */
/** @typedef {import("roomraft").Room & { team: number }} MatchRoom */
/** @typedef {import("./client.js").Config} Config */
/** @typedef {import("./link.js").Link} Link */
/** @typedef {{ roomId: string, reservation: string, team: number }} MatchSeat */

const REQUEUE_TIMEOUT_MS = 60_000
/** Gives a backoff of up to a second. */
const SEAT_LOST_OUTAGE_MS = 4_000
/** How long the queue's connection stays open during a join, so that an abort can give the seat up. */
const LINGER_MS = 1_000

/** A player's place in a queue, kept across connections. */
export class Ticket {
  #config
  #input
  #playerData
  /** Equal for equal searches. */
  #key
  /** @type {MatchOptions["onWait"]} */
  #onWait
  /** @type {AbortSignal | undefined} */
  #signal
  /** @type {string | undefined} Proves to the next server how long the player has waited. */
  #resume
  /** Whether it asks for the seat that the login has. One that it finds after a wait would be another device's. */
  #returns = false
  /** @type {Search | undefined} Stopping it also closes the connection that it has found. */
  #search
  /** @type {Link | undefined} */
  #link
  /** @type {RoomraftError | undefined} Set once another search of the client has ended this one. */
  #replaced
  /** @type {Promise<unknown> | undefined} Set while it takes its seat. */
  #joining
  /** @type {{ resolve: (room: MatchRoom) => void, reject: (error: unknown) => void } | undefined} */
  #caller

  /** @param {Config} config @param {{ queue: string }} input @param {unknown} playerData */
  constructor(config, input, playerData) {
    this.#config = config
    this.#input = input
    this.#playerData = playerData
    this.#key = config.singleSearches && JSON.stringify([input, playerData])
  }

  /**
   * With `singleSearch`, a call takes over a running search that is the same: its seat may be held or taken already.
   * @param {Config} config @param {string} queue @param {MatchOptions} options @param {boolean} returns
   * @returns {Promise<MatchRoom>}
   */
  static async findMatch(config, queue, { playerData, onWait, signal, ...input }, returns) {
    const own = new this(config, { queue, ...input }, playerData)
    own.#returns = returns
    const ticket = own.#others().find((other) => other.#key === own.#key && !other.#isEnded && !signal?.aborted) ?? own
    ticket.#signal?.removeEventListener("abort", ticket.#stop)
    ticket.#caller?.reject(replaced())
    ticket.#onWait = onWait
    ticket.#signal = signal
    signal?.addEventListener("abort", ticket.#stop)
    return new Promise((resolve, reject) => {
      ticket.#caller = { resolve, reject }
      if (ticket === own) own.#run().then((room) => own.#caller?.resolve(room), (error) => own.#caller?.reject(error))
    })
  }

  async #run() {
    const { singleSearches, pastMatches } = this.#config
    this.#resume = pastMatches.takeWait(this.#input.queue)
    if (!this.#isEnded) this.#replaceOthers(this.#input.queue)
    singleSearches?.add(this)
    try {
      for (let isRepeated = false; ; isRepeated = true) {
        this.#throwIfAborted()
        const search = (this.#search = new Search(this.#config))
        const seat = await this.#wait(search, isRepeated)
        // Of two matches that are found together, the first gets its turn.
        for (let other; seat && (other = this.#others().find((ticket) => ticket.#joining)); ) await other.#joining
        this.#throwIfAborted()
        const room = seat && (await this.#join(seat))
        if (room) return room
        this.#throwIfAborted()
        await search.backOff(seat ? SEAT_LOST_OUTAGE_MS : 0)
      }
    } catch (error) {
      this.#throwIfAborted()
      throw error
    } finally {
      this.#link?.close()
      singleSearches?.delete(this)
      this.#signal?.removeEventListener("abort", this.#stop)
    }
  }

  get #isEnded() {
    return this.#replaced || this.#signal?.aborted
  }

  /** A closed connection alone would leave the seat held, if its match has just been announced. */
  #stop = () => {
    this.#link?.request("LeaveQueue", {}).catch(() => {})
    this.#search?.stop()
  }

  #others() {
    return Array.from(this.#config.singleSearches ?? []).filter((ticket) => ticket !== this)
  }

  /** @param {string} [queue] Without one, in all queues. */
  #replaceOthers(queue) {
    for (const other of this.#others().filter((ticket) => !queue || ticket.#input.queue === queue)) {
      other.#replaced = replaced()
      other.#stop()
    }
  }

  #throwIfAborted() {
    if (this.#replaced) throw this.#replaced
    throwIfAborted(this.#signal)
  }

  /**
   * @param {Search} search
   * @param {boolean} isRepeated
   * @returns {Promise<MatchSeat | undefined>} Nothing if the connection was lost.
   */
  async #wait(search, isRepeated) {
    const { addresses, pastMatches, timeoutMs } = this.#config
    const input = { ...this.#input, addresses: true, reasons: true, returns: this.#returns || undefined }
    const call = { name: "FindMatch", input: { ...input, resume: this.#resume, formerRooms: pastMatches.roomIds }, isRepeated }
    const { link } = await search.run(call, addresses.ordered(), isRepeated ? REQUEUE_TIMEOUT_MS : timeoutMs)
    this.#link = link
    /** @type {Promise<MatchSeat | undefined>} */
    const outcome = new Promise((resolve, reject) => {
      const onMessage = (/** @type {string | symbol} */ name, /** @type {any} */ data) => {
        if (name === "$match") resolve(data)
        if (name === "$unmatched") reject(failure(data.code, data.message, data.reason))
        if (name !== "$waiting") return
        const { resume = this.#resume, ...status } = data
        this.#resume = resume
        this.#returns = false
        if (this.#onWait) notify([this.#onWait], status)
      }
      link.listen(onMessage, () => resolve(undefined))
    })
    const seat = await outcome
    if (!seat && !this.#isEnded) addresses.onFailed(link.url)
    return seat
  }

  /**
   * Returns nothing if the seat is gone.
   * @param {MatchSeat} seat
   */
  async #join({ roomId, reservation, team }) {
    const { capabilities, pastMatches, singleSearches } = this.#config
    const input = { roomId, reservation, playerData: this.#playerData, ...capabilities }
    const onEnd = (/** @type {string} */ id, /** @type {RoomraftError | undefined} */ error) => {
      pastMatches.add(id)
      if (error?.reason === "unfilled") pastMatches.keepWait(this.#input.queue, this.#resume)
    }
    const entering = Room.enter(this.#config, { name: "JoinRoom", input, isRepeated: true }, { onEnd }).then((room) => {
      if (!this.#isEnded) this.#replaceOthers()
      return room
    })
    const lingering = setTimeout(() => this.#link?.close(), LINGER_MS)
    this.#joining = entering.catch(() => {}).then(() => {
      clearTimeout(lingering)
      this.#link?.close()
      this.#joining = undefined
    })
    const room = await entering.catch((error) => {
      if (error.code === "NOT_FOUND") this.#returns = false
      if (error.code === "NOT_FOUND" || isTemporary(error)) return
      pastMatches.add(roomId)
      throw error
    })
    if (!room) return
    // The other players of a shared client may still join it.
    if (singleSearches) pastMatches.add(roomId)
    if (!this.#isEnded) return Object.assign(room, { team })
    await /** @type {import("./kept_seats.js").KeptRoom} */ (room)[GIVE_UP]()
  }
}

function replaced() {
  return new RoomraftError("INVALID_REQUEST", "another search of this client has replaced this one", "replaced")
}
