import { countdown } from "./countdown.js"
import { failure } from "./error.js"
import { notify } from "./handlers.js"
import { Search } from "./search.js"

/** @typedef {import("roomraft").RoomInfo} RoomInfo */
/** @typedef {import("./client.js").Config} Config */
/** @typedef {import("./link.js").Link} Link */

/** Watches a list of rooms on a connection of its own, through one server after another. */
export class RoomList {
  #config
  #call
  #handler
  /** @type {Map<string, RoomInfo>} */
  #rooms = new Map()
  /** @type {Search | undefined} */
  #search
  /** @type {Link | undefined} */
  #link
  #isStopped = false

  /** @param {Config} config @param {object} query @param {(rooms: RoomInfo[]) => void} handler */
  constructor(config, query, handler) {
    this.#config = config
    this.#call = { name: "WatchRooms", input: { ...query, addresses: true } }
    this.#handler = handler
  }

  /** @returns {Promise<() => void>} Resolves after the first list, with the function that stops watching. */
  async start() {
    await this.#connect()
    return new Promise((resolve, reject) => {
      const { timeoutMs } = this.#config
      // A server that accepts the call may drain or lose its cluster before it has a list.
      const expire = () => {
        this.#stop()
        reject(failure("TIMEOUT", `no server sent the list within ${timeoutMs / 1000} s`))
      }
      const cancel = countdown(timeoutMs, expire, () => !this.#link?.error && this.#link?.heartbeat.isTransferring)
      this.#follow(() => {
        cancel()
        resolve(() => this.#stop())
      })
    })
  }

  #stop() {
    this.#isStopped = true
    this.#search?.stop()
  }

  async #connect() {
    const { addresses, timeoutMs } = this.#config
    this.#link = undefined
    this.#search = new Search(this.#config)
    this.#link = (await this.#search.run(this.#call, addresses.ordered(), timeoutMs)).link
  }

  /** @param {() => void} onList */
  async #follow(onList) {
    for (let lostAt = Date.now(); !this.#isStopped; ) {
      const link = this.#link
      if (link) {
        await this.#read(link, onList)
        this.#config.addresses.onFailed(link.url)
        lostAt = Date.now()
      }
      if (!this.#isStopped) await this.#search?.backOff(Date.now() - lostAt)
      // Also a refusal may pass: while a cluster restarts, no server serves the room type.
      if (!this.#isStopped) await this.#connect().catch(() => {})
    }
  }

  /**
   * Resolves when the connection has closed.
   * @param {Link} link
   * @param {() => void} onList
   */
  #read(link, onList) {
    return new Promise((resolve) => {
      link.listen((name, data) => {
        if (name !== "$rooms") return
        if (data.stale) return link.close()
        this.#apply(data)
        onList()
      }, resolve)
    })
  }

  /** @param {{ whole?: boolean, rooms: RoomInfo[], removed?: string[], positions?: number[] }} update */
  #apply({ whole, rooms, removed = [], positions }) {
    if (whole) this.#rooms.clear()
    for (const roomId of removed) this.#rooms.delete(roomId)
    for (const room of rooms) this.#rooms.set(room.roomId, room)
    if (positions) {
      const moved = new Set(rooms)
      const ordered = Array.from(this.#rooms.values()).filter((room) => !moved.has(room))
      rooms.forEach((room, index) => ordered.splice(positions[index], 0, room))
      this.#rooms = new Map(ordered.map((room) => [room.roomId, room]))
    }
    notify([this.#handler], Array.from(this.#rooms.values()))
  }
}
