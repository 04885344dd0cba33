// Calls the node that has served the page, and keeps its last status.
import { at } from "./dom.js";

/** @typedef {Record<string, any>} Item */

const PATIENCE_MS = 5000;

/** The last status, and whether the node has stopped answering since.
 * @type {{ status: Item | null, isOld: boolean }} */
export const known = { status: null, isOld: false };

export const token = /** @type {HTMLInputElement} */ (at("token"));
export const mayAct = () => Boolean(token.value || known.status?.dev);

/** An answer that is an error. */
export class Refusal extends Error {
  /** @param {string} message @param {number} status @param {boolean} isFromNode */
  constructor(message, status, isFromNode) {
    super(message);
    this.status = status;
    this.isFromNode = isFromNode;
  }
}

/** @param {unknown} error @param {number} status @returns {error is Refusal} */
export function isRefusal(error, status) {
  return error instanceof Refusal && error.isFromNode && error.status === status;
}

/** @param {string} path */
export function ask(path) {
  const patience = new AbortController();
  const timer = setTimeout(() => patience.abort(), PATIENCE_MS);
  return call(path, { signal: patience.signal }).finally(() => clearTimeout(timer));
}

/** Ids go into the query, because proxies normalise paths.
 * @param {string} action @param {Record<string, string>} details */
export function post(action, details) {
  return call(`admin/${action}?${new URLSearchParams(details)}`, { method: "POST" });
}

/** @param {string} path @param {RequestInit} options @returns {Promise<Item>} */
async function call(path, options) {
  // The header is never empty, or a proxy may drop it. The node would then answer 401, and the browser forget the proxy's password.
  const headers = { "x-roomraft-token": /^[ -\xff]+$/.test(token.value.trim()) ? token.value : "-" };
  const answer = await fetch(path, { ...options, headers }).catch(() => null);
  const found = await answer?.json().catch(() => null);
  if (!found && options.signal?.aborted) throw new Error(`nothing has come for ${PATIENCE_MS / 1000} s`);
  if (!answer) throw new Error("the connection has failed");
  if (!found || answer.redirected || !(answer.ok || found.error)) {
    throw new Refusal(`a proxy answered instead of the node, with status ${answer.status}`, answer.status, false);
  }
  if (found.error) throw new Refusal(found.error, answer.status, true);
  return found;
}
