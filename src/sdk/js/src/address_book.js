import { resolveRedirect, shuffled, withoutQuery } from "./address.js"
import { untilShown } from "./page_cache.js"
import { parseUrl } from "./url.js"

/** The newest announcement, and a few from earlier ones: it may have been made while a server was restarting. */
const LEARNED_MAX = 5
const FAILURE_KEPT_MS = 60_000

/** The addresses of a cluster: those that the page gave, those that servers announced, and which of them have failed. */
export class AddressBook {
  #given
  /** @type {string[]} Newest first. */
  #learned = []
  /** @type {Map<string, number>} When each URL failed, oldest first. */
  #failedAt = new Map()

  /** @param {string[]} given */
  constructor(given) {
    this.#given = given
  }

  /** All addresses in the order to try them: given ones, learned ones, then those that have failed. */
  ordered() {
    const all = shuffled(this.#given).concat(this.#learned)
    const failed = Array.from(this.#failedAt.keys()).filter((url) => this.hasFailed(url) && all.includes(url))
    return all.filter((url) => !failed.includes(url)).concat(failed)
  }

  /** @param {string[]} addresses @param {string} from The URL of the server that announces them. */
  learn(addresses, from) {
    const urls = addresses.flatMap((address) => this.#usable(address, from))
    this.#learned = Array.from(new Set(urls.concat(this.#learned))).slice(0, LEARNED_MAX)
  }

  /**
   * What the page needs after a reload, when the given addresses may be dead. It holds no login.
   * @param {string} current Empty while there is no connection.
   */
  remember(current) {
    return [current].concat(this.#learned).filter(Boolean).map(withoutQuery)
  }

  /**
   * Returns all addresses in the order to try them, beginning with the first of these.
   * @param {string[]} remembered
   */
  recall(remembered) {
    this.learn(remembered, this.#given[0])
    const rank = (/** @type {string} */ url) => (withoutQuery(url) === remembered[0] ? 0 : 1)
    return this.ordered().sort((a, b) => rank(a) - rank(b))
  }

  /** @param {string} url */
  isLearned(url) {
    return this.#learned.includes(url)
  }

  /** @param {string} url */
  hasFailed(url) {
    return Date.now() - (this.#failedAt.get(url) ?? -Infinity) < FAILURE_KEPT_MS
  }

  /** @param {string} url */
  onFailed(url) {
    // A cached page has closed the connection itself.
    if (untilShown) return
    for (const known of this.#failedAt.keys()) if (known === url || !this.hasFailed(known)) this.#failedAt.delete(known)
    this.#failedAt.set(url, Date.now())
  }

  /** @param {string} url */
  onConnected(url) {
    this.#failedAt.delete(url)
  }

  /** @param {string} address @param {string} from */
  #usable(address, from) {
    const url = resolveRedirect(address, from)
    return url && !this.#given.some((given) => parseUrl(given).host === parseUrl(url).host) ? [url] : []
  }
}
