// Firefox delays a WebSocket to an address that has failed: by 200 to 400 ms, times 1.5 for each further failure, up to
// a minute (FailDelayManager in its WebSocketChannel.cpp). A different query does not avoid that. HTTP requests are not
// delayed, so the client polls a failed address over HTTP and opens the WebSocket once the server is back.
import { withoutQuery } from "./address.js"

const PROBE_TIMEOUT_MS = 3_000
/** A WebSocket is tried this often whatever the probes say: a proxy may forward nothing else. */
const PROBE_ONLY_MS = 10_000

export class Probe {
  /** @type {boolean | undefined} Whether a running server answers probes; a content security policy may block them. */
  #works
  /** @type {Map<string, number>} When a WebSocket to each URL last failed. */
  #failedAt = new Map()

  /** @param {string} url */
  async onConnected(url) {
    this.#failedAt.delete(url)
    if (this.#works !== undefined) return
    this.#works = false
    this.#works = await answersHttp(url)
  }

  /** @param {string} url */
  onFailed(url) {
    this.#failedAt.set(url, Date.now())
  }

  /** @param {string} url */
  async isStillDown(url) {
    const sinceFailureMs = Date.now() - (this.#failedAt.get(url) ?? -Infinity)
    if (!this.#works || sinceFailureMs >= PROBE_ONLY_MS) return false
    const isUp = await answersHttp(url)
    // The network may be too slow for probes.
    if (isUp === undefined) this.#failedAt.delete(url)
    return !isUp
  }
}

/** @param {string} url @returns {Promise<boolean | undefined>} `undefined` after a timeout. */
async function answersHttp(url) {
  const script = withoutQuery(url).replace(/^ws/, "http").replace(/\/?$/, "/roomraft.js")
  const abort = new globalThis.AbortController()
  const timer = setTimeout(() => abort.abort(), PROBE_TIMEOUT_MS)
  try {
    return (await globalThis.fetch(script, { method: "HEAD", cache: "no-store", signal: abort.signal })).ok
  } catch {
    return abort.signal.aborted ? undefined : false
  } finally {
    clearTimeout(timer)
  }
}
