/** Prediction and interpolation, for rooms with `STEPS`. Import it from `roomraft/steps`, or `/roomraft-steps.js`. */
import type { Room } from "./roomraft.js"

/** A {@link Room}, with or without a description of its types. */
export type SteppedRoom = Pick<Room, "onTick" | "onRollback" | "onStatus" | "ping">

/** The `step` in the description of a room; `any` without one. */
export type StepOf<R> = R extends { readonly types?: { step: infer Input } } ? ("types" extends keyof R ? Input : any) : any

/**
 * Sends the player's inputs, one for each tick, and shows their effect before the room confirms it. After a reconnect or a
 * failover it repeats the inputs that the room lacks.
 * @throws TypeError if the room has a prediction already.
 */
export function predict<R extends SteppedRoom, T, Input extends StepOf<R> = StepOf<R>>(
  room: R,
  options: Omit<PredictOptions<R, T, Input>, "step"> & {
    step: (value: NonNullable<T> & Writable<NonNullable<T>>, input: Input) => NonNullable<T>
  },
): Prediction<T>

/** Shows a part of the state a moment late, and moves its positions smoothly from one state to the next. */
export function interpolate<R extends SteppedRoom, T>(
  room: R,
  read: (room: R) => T,
  options?: InterpolateOptions,
): Interpolation<T>

/** The room's time. */
export function serverClock(room: SteppedRoom): ServerClock

/**
 * Checks a step against what the server's did, as `TestRoom::trace` has recorded it. `read` gets an object with `state`,
 * `own` and `playerId`. Numbers may differ by `tolerance`; default: 1e-9.
 * @throws Error that names the first step and field that differ.
 */
export function checkSteps<T, Input>(
  trace: unknown[],
  options: Pick<PredictOptions<any, T, Input>, "read" | "step"> & { tolerance?: number },
): void

/** A unit quaternion, `{ x, y, z, w }` or an array of four that `smooth` names, turns as a whole. */
export interface Smoothing {
  /**
   * The names of the fields, at any depth, that hold a number or an array of numbers that changes smoothly. All other fields
   * change at once. Default: `["x", "y", "z"]`. If a value changes and has none of them, the console says so once. To only
   * delay a value, pass `[]`.
   */
  smooth?: readonly string[]
  /**
   * The fields that hold angles, each with the size of a full turn: `{ heading: 2 * Math.PI, yaw: 360 }`. They turn the short
   * way round, so a result may be outside the range that the room uses.
   */
  angles?: Readonly<Record<string, number>>
  /** An object whose smooth fields change by a greater distance has jumped, and is not smoothed. Default: 100. */
  jump?: number
  /**
   * The name of a number that the room counts up at each respawn or teleport. An object is not smoothed across a change of that
   * number. Default: none.
   */
  jumpCounter?: string
}

export interface PredictOptions<R, T, Input> extends Smoothing {
  /** What the player's inputs change, as of the room's last state. While it is `null` or `undefined`, nothing is predicted. */
  read: (room: R) => T
  /**
   * The value after one input, as `on_step` computes it. It is called many times for each input, so it must do nothing else.
   * It gets a copy, which it may change.
   */
  step: (value: NonNullable<T>, input: Input) => NonNullable<T>
  /**
   * The input of the next step: up to 256 bytes of JSON, or `null` for none. It is called once for each step, with the
   * predicted value, so start sounds and other effects here. Include the keys that were pressed since the last call.
   */
  input: (value: T) => Input | null
  /** How many milliseconds of input may be unanswered, at most 1,000. It must exceed the round trip by 100. Default: 400. */
  aheadMs?: number
}

export interface Prediction<T> {
  /** Makes the steps that are due, and returns what to draw. Call it in every frame. Do not modify the result. */
  value(): T
  /** Whether `aheadMs` of input are unanswered. It then makes no steps until the room answers. */
  readonly isStalled: boolean
  /**
   * The sum of the distances by which states have corrected the prediction, except where the `jumpCounter` has changed. It
   * stays the same while both sides agree.
   */
  readonly correctedBy: number
  /** Makes no more steps. */
  stop(): void
}

export interface InterpolateOptions extends Smoothing {
  /**
   * How long after its arrival a state is shown. Allow two patches and the network's jitter. `"auto"` follows the network
   * between 100 and 200, and keeps things moving for 80 ms when states are later still. It also lets the room buffer more of
   * this player's inputs, so it needs a longer `History`. Default: 100.
   */
  delayMs?: number | "auto"
  /**
   * Whether the player aims at what this shows. Of several, one with `"auto"` gives `step.seen()`, or else the one that was
   * drawn last. Default: true.
   */
  isTarget?: boolean
}

export interface Interpolation<T> {
  /** What to draw now. The room gets the tick of that moment with the next step, as `step.seen()`. Do not modify the result. */
  value(): T
  /**
   * Calls the handler once, when the newest state is shown. Use it in `room.onMessage`, for effects that belong to that state.
   * If nothing is drawn, the handler is called a second later.
   */
  whenShown(handler: () => void): void
  /** Takes no more states, and calls no more handlers. */
  stop(): void
}

export interface ServerClock {
  /** The tick that the room is at now, with a fraction; `undefined` until a state arrives, also after a reconnect. */
  tick(): number | undefined
  /** The round trip to the room's server in milliseconds, measured with each step. Without a prediction, `room.ping`. */
  roundTripMs(): number | undefined
}

type Writable<T> = T extends readonly (infer Item)[] ? (Item[] extends T ? Writable<Item>[] : WritableFields<T>) : WritableFields<T>
type WritableFields<T> = T extends object ? { -readonly [Key in keyof T]: Writable<T[Key]> } : T

// Without this, the helper types above would be exported too.
export {}
