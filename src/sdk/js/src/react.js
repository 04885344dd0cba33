// The hooks of `roomraft/react`. roomraft-react.d.ts documents them.
import { useEffect, useMemo, useRef, useState, useSyncExternalStore } from "react"
import { defer } from "./runtime.js"

/** @typedef {import("roomraft").Room} Room */
/** @typedef {Room | null | undefined} MaybeRoom */
/** @typedef {(signal: AbortSignal) => Promise<Room>} Join */
/** @typedef {{ room?: Room, error?: any }} Outcome */

/** A timer can be set at any time, and no handler says so. */
const TIMER_POLL_MS = 100
/** @type {Outcome} */
const JOINING = { room: undefined, error: undefined }

/** @type {Set<Promise<void>>} A join waits for them, since it may need the seat that one of them frees. */
const leaves = new Set()

/** One call of `join`, and its room. */
class Seat {
  /** Whether a mounted effect has it. */
  isUsed = true
  /** @type {Outcome} */
  outcome = JOINING
  #ending = new globalThis.AbortController()
  #onChange

  /** @param {Join} join @param {unknown[]} key @param {() => void} onChange */
  constructor(join, key, onChange) {
    this.key = key
    this.#onChange = onChange
    // Deferred, so that the seats of the same render begin to leave first.
    defer(() => this.#take(join).catch((error) => this.#settle({ error })))
  }

  /** @param {unknown[]} key */
  isFor(key) {
    return !this.#ending.signal.aborted && key.length === this.key.length && key.every((part, at) => Object.is(part, this.key[at]))
  }

  /** StrictMode and Fast Refresh run an effect again right after its cleanup. */
  release() {
    this.isUsed = false
    defer(() => {
      if (this.isUsed) return
      this.#ending.abort()
      if (this.outcome.room) leave(this.outcome.room)
    })
  }

  /** @param {Join} join */
  async #take(join) {
    const { signal } = this.#ending
    await Promise.all(Array.from(leaves))
    if (signal.aborted) return
    const room = await join(signal)
    if (signal.aborted) return leave(room)
    this.#settle({ room })
    room.onStatus((status, { error }) => status === "left" && error && this.#settle({ error }))
  }

  /** @param {Outcome} outcome */
  #settle(outcome) {
    this.outcome = { ...JOINING, ...outcome }
    this.#onChange()
  }
}

/** @param {Room} room */
function leave(room) {
  /** @type {Promise<void>} */
  const leaving = room.leave().then(() => void leaves.delete(leaving))
  leaves.add(leaving)
}

/** @param {Join | null | undefined | false} join @param {readonly unknown[]} deps */
export function useRoom(join, deps = []) {
  const held = useRef(/** @type {Seat | undefined} */ (undefined))
  const [shown, show] = useState(/** @type {{ seat?: Seat, outcome: Outcome }} */ ({ outcome: JOINING }))
  const key = /** @type {unknown[]} */ ([Boolean(join)]).concat(deps)
  useEffect(() => {
    if (!join) return undefined
    const former = held.current
    /** @type {Seat} */
    const seat = former?.isFor(key) && !former.outcome.error ? former : new Seat(join, key, () => update())
    const update = () => held.current === seat && show({ seat, outcome: seat.outcome })
    held.current = seat
    seat.isUsed = true
    update()
    return () => seat.release()
  }, key)
  return shown.seat?.isFor(key) ? shown.outcome : JOINING
}

/** @param {MaybeRoom} room */
export function useRoomState(room) {
  return useField(room, "state", "onState")
}

/** @param {MaybeRoom} room */
export function useOwn(room) {
  return useField(room, "own", "onOwn")
}

/** @param {MaybeRoom} room */
export function useStatus(room) {
  return useField(room, "status", "onStatus")
}

/** @param {MaybeRoom} room @param {"state" | "own" | "status"} field @param {"onState" | "onOwn" | "onStatus"} event */
function useField(room, field, event) {
  const { subscribe, read } = useMemo(() => {
    /** @type {{ value: any } | undefined} A new one after each update: without `immutableState`, a state changes in place. */
    let snapshot
    return {
      subscribe: (/** @type {() => void} */ update) =>
        room?.[event](() => {
          snapshot = undefined
          update()
        }) ?? (() => {}),
      read: () => (snapshot && Object.is(snapshot.value, room?.[field]) ? snapshot : (snapshot = { value: room?.[field] })),
    }
  }, [room])
  return useSyncExternalStore(subscribe, read, read).value
}

/** @param {MaybeRoom} room @param {string} type @param {(...values: any[]) => void} handler */
export function useMessage(room, type, handler) {
  const latest = useRef(handler)
  useEffect(() => void (latest.current = handler))
  useEffect(() => room?.onMessage(type, (...values) => latest.current(...values)), [room, type])
}

/** @param {MaybeRoom} room @param {string} name */
export function useTimeLeft(room, name, everyMs = 1_000) {
  const [, show] = useState(0)
  useEffect(() => {
    if (!room) return undefined
    const timer = setInterval(() => show(Math.ceil((room.timeLeft(name) ?? -everyMs) / everyMs)), Math.min(everyMs, TIMER_POLL_MS))
    return () => clearInterval(timer)
  }, [room, name, everyMs])
  return room?.timeLeft(name)
}
