/** @typedef {{ type: string, data: any, whole?: boolean, late?: boolean, run?: string, n?: number }} RoomMessage A reliable one has `run` and `n`. */
/** @typedef {{ dropped?: { run: string, n: number }, messages?: RoomMessage[], binary?: number, plain?: number }} Recent */
/** @typedef {{ highest?: [string, number][], binary?: number, plain?: number }} Seen */

export const MISSED = "$missed"

/** Knows which messages a seat has had: reliable ones by their ids, and live ones by their count. */
export class SeenMessages {
  /** @type {Map<string, number>} The highest number of each run. Each start of the room is another run. */
  #highest
  #binary
  #plain
  #hasCaughtUp = false

  /** @param {Seen} seen What the page had before a reload. */
  constructor({ highest, binary = 0, plain = 0 } = {}) {
    this.#highest = new Map(highest)
    this.#binary = binary
    this.#plain = plain
  }

  /** @returns {Seen} */
  get stored() {
    return { highest: Array.from(this.#highest), binary: this.#binary, plain: this.#plain }
  }

  /**
   * Returns whether the game has yet to get this message.
   * @param {{ type?: string, run?: string, n?: number }} message
   */
  add({ type, run, n = 0 }) {
    if (run === undefined) {
      if (type?.[0] !== "$") this.#plain++
      return true
    }
    if (n <= (this.#highest.get(run) ?? 0)) return false
    this.#highest.set(run, n)
    return true
  }

  addBinary() {
    this.#binary++
  }

  /**
   * Takes the id and the counts of a `$recent`. Returns whether the game has missed messages.
   * @param {Recent} recent @param {boolean} isSpectator Its first `$recent` says where it begins.
   */
  catchUp({ dropped, binary = this.#binary, plain = this.#plain }, isSpectator) {
    const hasGap = (dropped && this.add(dropped)) || binary !== this.#binary || plain !== this.#plain
    const isBeginning = isSpectator && !this.#hasCaughtUp
    this.#binary = binary
    this.#plain = plain
    this.#hasCaughtUp = true
    return hasGap && !isBeginning
  }
}
