// `roomraft/testing`: the game's scripts on a real node, without sockets or waiting.
import { revive } from "../../../script/objects/revive.js"
import { checkOptions, CREATE_OPTIONS, JOIN_OPTIONS, MATCH_OPTIONS, WATCH_OPTIONS } from "../src/options.js"
import { Returns } from "./returns.js"
import { TestNode } from "./test_node.js"
import { TestPlayer } from "./test_player.js"

const START = Date.UTC(2030, 0, 1)
/** A running node sends heartbeats, so its time costs CPU. */
const ADVANCE_MAX_MS = 24 * 3600_000
/** Covers the rounding error of a sum such as 3 * (1000 / 30). */
const TOLERANCE_MS = 1e-6

/** @param {string[]} flags @param {{ seed?: number, now?: number, secondPlay?: boolean, webhook?: (event: any, id: string) => unknown }} options */
export async function testGame(flags, { seed = 1, now = START, secondPlay = true, webhook = () => null } = {}) {
  checkFlags(flags)
  if (!Number.isSafeInteger(seed)) throw new TypeError(`seed must be a whole number, not ${seed}`)
  const node = await TestNode.spawn({ now: milliseconds("now", now), seed, secondPlay }, webhook)
  try {
    await node.order({ start: flags })
  } catch (error) {
    node.close()
    throw error
  }
  return new TestGame(node, flags)
}

class TestGame {
  #node
  #flags
  /** @type {TestPlayer[]} */
  #players = []
  #returns = new Returns()
  /** @type {Set<string>} */
  #restoredRooms = new Set()
  /** The node counts whole milliseconds, so it may be ahead of the sum of the advances by this fraction. */
  #aheadMs = 0

  /** @param {TestNode} node @param {string[]} flags */
  constructor(node, flags) {
    this.#node = node
    this.#flags = flags
  }

  /** @param {string} playerId @param {object} [login] */
  client(playerId, login) {
    if (typeof playerId !== "string" || !playerId) throw new TypeError(`a player's id must be a text, not ${JSON.stringify(playerId)}`)
    const newPlayer = (/** @type {object | undefined} */ options, /** @type {string[]} */ known) => {
      checkOptions(options ?? {}, known)
      const player = new TestPlayer(this.#node, this.#returns, playerId, login)
      this.#players.push(player)
      return player
    }
    /** @type {Record<string, (...values: any[]) => Promise<TestPlayer>>} */
    const calls = {
      joinOrCreate: async (roomType, options) => newPlayer(options, CREATE_OPTIONS).join({ roomType, ...options }),
      create: async (roomType, options) => newPlayer(options, CREATE_OPTIONS).join({ create: roomType, ...options }),
      join: async (roomId, options) => newPlayer(options, JOIN_OPTIONS).join({ roomId, ...options }, this.#restoredRooms.has(roomId)),
      joinNamed: async (roomType, roomKey, options) => newPlayer(options, JOIN_OPTIONS).join({ roomType, roomKey, ...options }),
      watch: async (roomId, options) => newPlayer(options, WATCH_OPTIONS).join({ roomId, watch: true, ...options }),
      findMatch: async (queue, options) => newPlayer(options, MATCH_OPTIONS).findMatch({ queue, ...options }),
    }
    return calls
  }

  /** @param {number} ms */
  async advance(ms) {
    if (ms > ADVANCE_MAX_MS) throw new RangeError("advance takes at most a day: skip more with restart({ downMs })")
    milliseconds("the time of advance", ms)
    // Rounded up, as the times of ticks are.
    const advance = Math.max(Math.ceil(ms - this.#aheadMs - TOLERANCE_MS), 0)
    this.#aheadMs += advance - ms
    await this.#returns.after(() => this.#node.order({ advance }))
  }

  /** @param {{ flags?: string[], crash?: boolean, downMs?: number }} options */
  async restart({ flags = this.#flags, crash = false, downMs = 0 } = {}) {
    checkFlags(flags)
    const advance = milliseconds("downMs", downMs)
    for (const player of this.#players) player.expectRestart()
    await this.#returns.afterReplacing(async () => {
      await this.#node.order(crash ? "kill" : "stop")
      await this.#node.order({ advance })
      await this.#node.order({ start: flags })
      this.#flags = flags
    })
  }

  /** @param {string} roomId */
  async state(roomId) {
    const { classKey, saved: { state: { json }, scriptNotes } } = await this.saved(roomId)
    if (typeof json !== "string") throw new TypeError(`${roomId} is not the room of a script`)
    const state = JSON.parse(json, (key, value) => (key === classKey ? undefined : value))
    revive(state, scriptNotes)
    return state
  }

  /** @param {string} roomId */
  saved(roomId) {
    return this.#node.order({ export: roomId })
  }

  /** @param {object} saved */
  restore(saved) {
    return this.#returns.afterReplacing(async () => {
      const { roomId, notRunning } = await this.#node.order({ import: JSON.stringify(saved) })
      if (notRunning) throw new Error(notRunning)
      this.#restoredRooms.add(roomId)
      return roomId
    })
  }

  /** @param {string} roomId @param {string} type @param {unknown} data */
  async remoteRequest(roomId, type, data = null) {
    const { Ok, Err } = await this.#returns.after(() => this.#node.order({ request: [roomId, type, data] }))
    if (Err) throw Object.assign(new Error(Err.message), Err)
    return Ok
  }

  close() {
    this.#node.close()
  }
}

/** @param {unknown} flags */
function checkFlags(flags) {
  if (!Array.isArray(flags) || flags.some((flag) => typeof flag !== "string")) {
    throw new TypeError('the flags must be an array of strings, such as ["--room", "cards=cards.js"]')
  }
}

/** @param {string} name @param {number} ms */
function milliseconds(name, ms) {
  if (!Number.isFinite(ms) || ms < 0) throw new TypeError(`${name} must be a number of milliseconds from 0, not ${ms}`)
  return Math.round(ms)
}
