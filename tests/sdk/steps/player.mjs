// Plays the lines of a scenario on virtual time. tests/csharp/Stepping.cs does the same with the C# client.
//
// A line's keys are read in order. These act:
//   own, tick             the room sends this own state, or this `$tick`
//   predict, interpolate  starts on `own.me` or `own.others`, before the line's tick; a former prediction stops
//                         both may have options
//   map                   starts a further interpolation with these options, which is drawn last; `null` stops it
//   effect                this is added to `effects` when the newest state is shown
//   skip                  so many milliseconds pass without a frame
//   hold                  the input is `{ dx }` from now on, and a step adds it to `x`
//   wait                  so many milliseconds pass, with a frame after each 25
//   event                 "rollback" or "reconnect"
// The others are expected: me, others, sent (since the last check), stalled, corrected, roundTrip, serverTick, effects,
// and unsmoothed: the field that each warning has named.
import assert from "node:assert/strict"
import { interpolate, predict, serverClock } from "../../../src/gateway/web/roomraft-steps.js"
import { Network } from "../client/network.mjs"

export const FRAME_MS = 25

export class Player {
  #network = new Network({ a: {} }, { performance: undefined })
  #dx = 0
  #epoch = 0
  #checkedCount = 0
  #frame = {}
  #effects = []

  static async join() {
    const player = new Player()
    player.room = await player.#network.join()
    player.room.onStatus((_, { uncertain, unsent }) => assert.deepEqual([uncertain, unsent], [[], []]))
    player.clock = serverClock(player.room)
    return player
  }

  /** @param {Record<string, any>} line */
  async play(line) {
    for (const [key, value] of Object.entries(line)) {
      if (key === "own") this.#network.last.receive(3, "RoomMessage", { type: "$own", data: value, whole: true })
      else if (key === "tick") this.#tick(value, line)
      else if (key === "hold") this.#dx = value
      else if (key === "wait") await this.#wait(value)
      else if (key === "skip") await this.#network.advance(value)
      else if (key === "map") this.map = value ? interpolate(this.room, () => 0, value) : this.map.stop()
      else if (key === "effect") this.others.whenShown(() => this.#effects.push(value))
      else if (key === "event") await this.#interrupt(value)
      else if (key !== "predict" && key !== "interpolate") assert.deepEqual(rounded(this.observe(key)), rounded(value), key)
    }
  }

  /** @param {string} key */
  observe(key) {
    if (key === "effects") return this.#effects
    if (key === "unsmoothed") return this.#network.warnings.map((text) => text.split('"')[1])
    if (key === "sent") {
      const steps = this.#network.sockets.flatMap(({ sent }) => sent).filter(([kind]) => kind === 8)
      return steps.slice(this.#checkedCount, (this.#checkedCount = steps.length)).map((packet) => packet.slice(1))
    }
    const [roundTrip, serverTick] = [this.clock.roundTripMs(), this.clock.tick()]
    return { ...this.#frame, stalled: this.me?.isStalled, corrected: this.me?.correctedBy, roundTrip, serverTick }[key]
  }

  /** @param {number[]} data @param {Record<string, any>} line */
  #tick(data, line) {
    const step = (me, { dx }) => ({ ...me, x: me.x + dx })
    if (line.predict) this.me?.stop()
    const input = () => ({ dx: this.#dx })
    if (line.predict) this.me = predict(this.room, { read: (room) => room.own.me, step, input, ...line.predict })
    if (line.interpolate) this.others = interpolate(this.room, (room) => room.own.others, { ...line.interpolate })
    this.#network.last.receive(3, "$tick", data)
  }

  /** @param {number} ms */
  async #wait(ms) {
    for (let left = ms; left > 0; left -= FRAME_MS) {
      await this.#network.advance(FRAME_MS)
      this.#frame = { me: this.me?.value(), others: this.others?.value() }
      this.map?.value()
    }
  }

  /** @param {string} event */
  async #interrupt(event) {
    if (event === "rollback") return this.#network.last.receive(3, "$restored", { epoch: ++this.#epoch })
    this.#network.last.onclose({ code: 1006 })
    return this.#network.until(() => this.room.status === "playing")
  }
}

/** @param {any} value */
function rounded(value) {
  return JSON.parse(JSON.stringify(value ?? null, (_, part) => (typeof part === "number" ? Math.round(part * 100) / 100 : part)))
}
