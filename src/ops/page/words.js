// Puts figures and states into words.
import { known } from "./node.js";

/** @typedef {import("./node.js").Item} Item */

/** @param {number} count @param {string} noun */
export function counted(count, noun) {
  return `${count} ${noun}${count === 1 ? "" : "s"}`;
}

/** @param {number} time */
export function ago(time) {
  const seconds = Math.max(0, Math.round((Date.now() - time) / 1000));
  return seconds < 5 ? "just now" : `${duration(seconds < 120 ? seconds - (seconds % 5) : seconds)} ago`;
}

/** @param {number} seconds */
export function duration(seconds) {
  if (seconds < 120) return `${seconds} s`;
  return seconds < 7200 ? `${Math.round(seconds / 60)} min` : `${Math.round(seconds / 3600)} h`;
}

/** A state, in the past tense if the node no longer confirms it.
 * @param {string} state */
export function lastSeen(state) {
  return known.isOld ? `was ${state}` : state;
}

/** @param {Item} room */
export function typeOf({ definedType, kind }) {
  if (kind === "ordinary") return definedType;
  return `${definedType} (${kind === "named" || kind === "single" ? `${kind} room` : kind})`;
}

/** @param {Item} room */
export function stateOf({ state, isAsleep }) {
  if (isAsleep) return lastSeen("asleep");
  return lastSeen(state === "live" && known.status?.quorum === false ? "paused" : state);
}

/** The tick time and the state size of a room. Only its own server knows them.
 * @param {Item} room @param {Item | null | undefined} stats @returns {[string, string]} */
export function figuresOf({ serverId }, stats) {
  const elsewhere = serverId === null || serverId === known.status?.server_id ? "–" : "see its server's page";
  if (!stats) return [elsewhere, elsewhere];
  return [stats.tickMs === null ? "–" : `${stats.tickMs.toFixed(2)} ms`, stats.stateBytes === null ? "–" : `${(stats.stateBytes / 1024).toFixed(1)} KiB`];
}
