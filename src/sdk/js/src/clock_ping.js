/** The key of the ping that the clock of steps uses. It is registered, since steps have a bundle of their own. */
export const CLOCK_PING = Symbol.for("roomraft.clockPing")
