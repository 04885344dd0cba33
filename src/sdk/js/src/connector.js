// Opens the connections of one search.
//
// A handshake that takes long means a dead server or a slow network. So it continues while the search tries the next
// address, and the first connection to open is used. Browsers run one handshake per server at a time (RFC 6455, 4.1),
// so a second attempt at the same server replaces the first and gets more time.
import { withoutQuery } from "./address.js"
import { countdown } from "./countdown.js"
import { failure } from "./error.js"
import { Link } from "./link.js"
import { untilShown } from "./page_cache.js"
import { parseUrl } from "./url.js"

/** @typedef {import("./client.js").Config} Config */

const FAILOVER_MS = 3_000
const EXTRA_WAIT_MS = 4_000
/** With two handshake times, the wait for a server that may well be gone. Not every network refuses such a connection. */
const SHORT_WAIT_MS = 250

export class Connector {
  #config
  /** @type {Set<Link>} Connections that have not been handed out. */
  #attempts = new Set()
  #replacedCount = 0
  #isClosed = false

  /** @param {Config} config */
  constructor(config) {
    this.#config = config
  }

  /**
   * Connects to one of the client's addresses.
   * @param {string} url The one whose turn it is.
   * @param {string[]} urls All of them: an earlier attempt may still win.
   */
  connectAny(url, urls) {
    // A learned address may be hours old, and must not keep the client from a load balancer.
    if (urls.length > 1) return this.#connect(url, urls, this.#config.addresses.isLearned(url) ? this.#shortWaitMs : FAILOVER_MS)
    // A single address may be a load balancer, which sends a new attempt to another server.
    this.#abortRivals(url)
    return this.connect(url)
  }

  /** @param {string} url */
  connect(url) {
    return this.#connect(url, [url], Math.max(FAILOVER_MS, this.#config.handshakeMs * 1.5))
  }

  /**
   * Gives up early. The handshake continues, and a later `connect` uses it.
   * @param {string} url
   */
  connectBriefly(url) {
    return this.#connect(url, [url], this.#shortWaitMs)
  }

  close() {
    this.#isClosed = true
    for (const link of this.#attempts) link.close()
  }

  get #shortWaitMs() {
    return SHORT_WAIT_MS + 2 * this.#config.handshakeMs
  }

  /** @param {string} url @param {string[]} accepted @param {number} waitMs @returns {Promise<Link>} */
  async #connect(url, accepted, waitMs) {
    const isDown = await this.#config.probe?.isStillDown(url)
    if (untilShown) await untilShown
    if (isDown || this.#isClosed) throw failure("CONNECTION_CLOSED", `${withoutQuery(url)} cannot be reached`)
    const attempt = this.#live().find((link) => link.url === url) ?? this.#start(url)
    let cancel = () => {}
    const winner = await new Promise((resolve, reject) => {
      const expire = () => reject(failure("TIMEOUT", `${withoutQuery(url)} did not accept the connection in time`))
      cancel = countdown(waitMs + this.#replacedCount * EXTRA_WAIT_MS, expire)
      attempt.opened.catch(reject)
      for (const link of this.#live()) if (accepted.includes(link.url)) link.opened.then(resolve, () => {})
    }).finally(() => cancel())
    this.#attempts.delete(winner)
    this.#replacedCount = 0
    return winner
  }

  /** @param {string} url */
  #start(url) {
    this.#abortRivals(url)
    const startedAt = Date.now()
    const link = new Link(this.#config, url)
    this.#attempts.add(link)
    link.opened.then(
      () => {
        this.#config.handshakeMs = Date.now() - startedAt
        this.#config.probe?.onConnected(url)
      },
      () => {
        // Firefox does not count attempts that the client aborts.
        if (this.#attempts.delete(link) && link.error && !this.#isClosed) this.#config.probe?.onFailed(url)
        link.close()
      },
    )
    return link
  }

  /**
   * Aborts the handshakes that one to this URL would queue behind.
   * @param {string} url
   */
  #abortRivals(url) {
    // Firefox has one queue for all ports of a host.
    const part = this.#config.isFirefox ? "hostname" : "host"
    for (const link of this.#live()) {
      if (link.hasOpened || parseUrl(link.url)[part] !== parseUrl(url)[part]) continue
      this.#attempts.delete(link)
      this.#replacedCount++
      link.close()
    }
  }

  #live() {
    return Array.from(this.#attempts).filter((link) => !link.error)
  }
}
