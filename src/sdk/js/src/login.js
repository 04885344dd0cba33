import { countdown } from "./countdown.js"

/** @typedef {import("roomraft").ClientOptions["token"]} Token */

/** Tells the user of a page from the one before a reload: a kept seat keeps its login, so no other may get it. */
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
    return Array.from(userOf(this.#lastToken ?? "")).reduce((hash, letter) => (hash * 31 + letter.charCodeAt(0)) % (2 ** 47 - 115), 0)
  }

  /**
   * Asks the page for its token. If that fails, the join will say so.
   * @param {number} timeoutMs
   */
  async refresh(timeoutMs) {
    const { token } = this
    if (typeof token !== "function") return
    let cancel = () => {}
    await new Promise((resolve) => {
      cancel = countdown(timeoutMs, () => resolve(undefined))
      Promise.resolve(token()).then(resolve, resolve)
    })
    cancel()
  }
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
