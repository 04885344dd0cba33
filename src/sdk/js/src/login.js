import { within } from "./countdown.js"

/** @typedef {import("roomraft").ClientOptions["token"]} Token */

/** Tells the user of a page from that of an earlier one: a kept seat keeps its login, so no other may get it. */
export class Login {
  /** @type {Token} What connections log in with. */
  token
  /** @type {string | undefined} */
  #lastToken

  /** @param {Token} token @param {string[]} urls */
  constructor(token, urls) {
    this.token = typeof token === "function" ? async () => (this.#lastToken = await token()) : token
    this.#lastToken = typeof token === "string" ? token : /[?&]token=([^&,]*)/.exec(`${urls}`)?.[1]
  }

  /** A hash of the last login's user, or 0 without a login. */
  get user() {
    return hash(userOf(this.#lastToken ?? ""))
  }

  /**
   * Asks the page for its token. If that fails, the join will say so.
   * @param {number} timeoutMs
   */
  async refresh(timeoutMs) {
    const { token } = this
    if (typeof token === "function") await within(timeoutMs, token()).catch(() => {})
  }
}

/** @param {string} text */
export function hash(text) {
  return text.split("").reduce((sum, letter) => (sum * 31 + letter.charCodeAt(0)) % (2 ** 47 - 115), 0)
}

/**
 * A renewed JWT has the same subject.
 * @param {string} token
 */
function userOf(token) {
  try {
    const { iss, sub } = JSON.parse(globalThis.atob(token.split(".")[1].replace(/-/g, "+").replace(/_/g, "/")))
    return sub === undefined ? token : `${iss} ${sub}`
  } catch {
    return String(token)
  }
}
