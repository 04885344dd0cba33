import { resolveRedirect, withoutQuery } from "./address.js"
import { Connector } from "./connector.js"
import { countdown, within } from "./countdown.js"
import { BlockedAddressError, failure, isTemporary, RoomraftError } from "./error.js"

/** @typedef {import("./client.js").Config} Config */
/** @typedef {import("./link.js").Link} Link */
/** @typedef {{ name: string, input: any, isRepeated?: boolean }} Call `isRepeated` if the client itself makes it again. */
/** @typedef {{ link: Link, response: any, relayedPast?: string }} Found `relayedPast` names the redirect that the player is relayed past. */
/** @typedef {{ url: string, call: Call }} Offer The first server that has offered to relay, and the request that accepts. */

const BACKOFF_MIN_MS = 100
const BACKOFF_MAX_MS = 2_000
const REDIRECTS_MAX = 8
/** How long a reconnect tries to get a login. */
const LOGIN_PATIENCE_MS = 3_000

/** Sends a request to one server after another, follows redirects, and backs off after each round of failures. */
export class Search {
  #config
  #connector
  /** @type {Set<string>} */
  #unreachable
  #silent
  /** @type {Link | undefined} */
  #link
  /** @type {RoomraftError | undefined} What to report if time runs out. */
  #failure
  /** @type {RoomraftError | undefined} */
  #stopReason
  /** @type {(error: RoomraftError) => void} */
  #reject = () => {}
  #endBackoff = () => {}
  #isFirstRound = true
  /** @type {number | undefined} */
  #firstLoginAt
  /** Whether the current attempt has sent its request. */
  #hasAsked = false
  #isAbandoned = false
  #relayedPast
  /** The last redirect with an offer to relay. */
  #offered = ""
  /** Whether the last request has accepted an offer. */
  #hasAccepted = false
  /** @type {string | undefined} The address for whose takeover the last request has let a server wait. */
  #awaited

  /**
   * @param {Config} config
   * @param {string[]} [silent] The server that has just stopped responding, if one has.
   * @param {string} [relayedPast] From the seat's previous search. That redirect is not followed again.
   */
  constructor(config, silent = [], relayedPast = undefined) {
    this.#relayedPast = relayedPast
    this.#config = config
    this.#connector = new Connector(config)
    this.#unreachable = new Set(silent)
    this.#silent = silent
  }

  /** @param {Call} call @param {string[]} urls @param {number} timeoutMs @param {() => boolean} [isPaused] @returns {Promise<Found>} */
  run(call, urls, timeoutMs, isPaused) {
    const expire = () => {
      const message = `${urls.map(withoutQuery).join(", ")} did not answer ${call.name} within ${timeoutMs / 1000} s`
      this.stop(this.#failure ?? failure("TIMEOUT", message))
    }
    const cancel = countdown(timeoutMs, expire, () => isPaused?.() || (!this.#link?.error && this.#link?.heartbeat.isTransferring))
    return new Promise((resolve, reject) => {
      this.#reject = reject
      this.#retry(call, urls).then(resolve, reject)
    }).finally(() => {
      cancel()
      this.#connector.close()
    })
  }

  /**
   * Waits for a random time that grows with the outage, so that players do not all return at once.
   * @param {number} outageMs
   */
  backOff(outageMs) {
    const longestMs = Math.min(Math.max(outageMs / 4, BACKOFF_MIN_MS), BACKOFF_MAX_MS)
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, longestMs * (0.5 + Math.random() / 2))
      this.#endBackoff = () => resolve(clearTimeout(timer))
    })
  }

  /** Makes no further attempt. One that may get a seat goes on, so that the seat can be freed. */
  abandon() {
    this.#isAbandoned = true
    if (!this.#hasAsked) this.stop()
  }

  /** Skips the rest of the current backoff. */
  wake() {
    this.#endBackoff()
  }

  stop(reason = failure("CONNECTION_CLOSED", "the player has left")) {
    this.#stopReason = reason
    this.#reject(reason)
    this.#connector.close()
    this.#link?.close()
    this.#endBackoff()
  }

  /** @param {Call} call @param {string[]} urls */
  async #retry(call, urls) {
    const startedAt = Date.now()
    const usable = new Set(urls)
    while (!this.#stopReason) {
      for (const url of usable) {
        try {
          return await this.#attempt(url, Array.from(usable), call)
        } catch (error) {
          this.#link?.close()
          this.#hasAsked = false
          if (error instanceof BlockedAddressError) usable.delete(url)
          else if (isTemporary(error)) this.#noteFailure(error)
          else throw error
          if (this.#stopReason || this.#isAbandoned || !usable.size) throw error
        }
      }
      this.#isFirstRound = false
      await this.backOff(Date.now() - startedAt)
    }
    throw this.#stopReason
  }

  /**
   * A server's refusal, which may name a limit, says more than another server being down.
   * @param {RoomraftError} error
   */
  #noteFailure(error) {
    const isRefusal = (code = "") => code === "UNAVAILABLE" || code === "RATE_LIMITED"
    if (isRefusal(error.code) || !isRefusal(this.#failure?.code)) this.#failure = error
  }

  /** @param {string} url @param {string[]} urls @param {Call} goal @returns {Promise<Found>} */
  async #attempt(url, urls, goal) {
    let link = await this.#use(url, this.#connector.connectAny(url, urls))
    let call = goal
    /** @type {Offer | undefined} */
    let offer
    for (let redirects = 0; redirects <= REDIRECTS_MAX; redirects++) {
      /** @type {any} */
      let response
      try {
        response = await this.#request(link, call)
        if (!response.redirect) return { link, response, relayedPast: this.#hasAccepted ? this.#offered : undefined }
        if (response.relay && response.relay !== call.input.relay) offer = { url: offer?.url ?? link.url, call: relayed(goal, response) }
        const next = await this.#follow(link, call, response.redirect, offer)
        if (next) [link, call] = [next, redirected(call.input.relay ? goal : call, response)]
        else [call, offer] = [avoiding(call, response.redirect), undefined]
      } catch (error) {
        // If the server that redirects is lost as well, it was probably the client's network that failed.
        const hasTargetFailed = response ? !link.error : link.error && isTemporary(error)
        if (!offer || !hasTargetFailed || this.#stopReason) throw error
        if (link.error || link.url !== offer.url) link = await this.#use(offer.url, this.#connector.connect(offer.url))
        ;[call, offer] = [offer.call, undefined]
      }
    }
    throw failure("UNAVAILABLE", `the servers redirected the player more than ${REDIRECTS_MAX} times`)
  }

  /**
   * Connects to the target of a redirect. Returns nothing if the server should wait for the room's next owner instead.
   * @param {Link} link @param {Call} call @param {string} address @param {Offer} [offer]
   */
  async #follow(link, call, address, offer) {
    const target = resolveRedirect(address, link.url)
    if (!target) {
      const problem = `"${address}" is invalid or not encrypted: correct that server's --public-address`
      throw new BlockedAddressError("INVALID_REQUEST", `the redirect to ${problem}`)
    }
    if (offer && target === link.url) throw failure("UNAVAILABLE", `${withoutQuery(target)} redirects to itself`)
    if (offer && call.name === "ReconnectRoom") offer.call = avoiding(offer.call, address)
    // The server may not know yet that the room's owner is dead. If so, it is told on the same connection.
    const mayAskAgain = call.name === "ReconnectRoom" && !call.input.unreachable && !(offer && address === this.#awaited)
    const isDoubtful = mayAskAgain && this.#config.addresses.hasFailed(target)
    try {
      return await this.#use(target, isDoubtful ? this.#connector.connectBriefly(target) : this.#connector.connect(target))
    } catch (error) {
      if (!mayAskAgain || !isTemporary(error) || link.error) throw error
      // The short wait does not prove that the address is wrong.
      if (offer && !(isDoubtful && error.code === "TIMEOUT")) throw error
    }
  }

  /**
   * Replaces the current connection once the new one is open.
   * @param {string} url
   * @param {Promise<Link>} connecting
   */
  async #use(url, connecting) {
    const { addresses } = this.#config
    const link = await connecting.catch((error) => {
      addresses.onFailed(url)
      // The short wait for a learned address proves nothing.
      if (error.code !== "TIMEOUT" || !addresses.isLearned(url)) this.#unreachable.add(url)
      throw error
    })
    this.#link?.close()
    this.#link = link
    if (this.#stopReason) throw this.#stopReason
    addresses.onConnected(link.url)
    // If a server is back, it was probably the client's network that failed.
    if (this.#unreachable.has(link.url)) this.#unreachable.clear()
    return link
  }

  /** @param {Link} link @param {Call} call */
  async #request(link, call) {
    if (this.#config.token !== undefined) await (call.name === "ReconnectRoom" ? this.#tryToLogIn(link) : this.#logIn(link, call.isRepeated))
    this.#hasAsked = true
    const response = await this.#ask(link, call)
    if (response.relay && !call.input.relay && this.#offered === this.#relayedPast) return this.#ask(link, relayed(call, response))
    const target = call.name === "ReconnectRoom" && response.redirect
    if (!target || target === call.input.unreachable) return response
    const url = resolveRedirect(target, link.url)
    if (!url || !this.#unreachable.delete(url)) return response
    // After a silent connection or a round of failures, it may have been the client's network that failed.
    const relay = this.#isFirstRound && !this.#silent.includes(url) ? response.relay : undefined
    return this.#ask(link, { ...call, input: { ...avoiding(call, target).input, relay } })
  }

  /** @param {Link} link @param {Call} call */
  async #ask(link, { name, input }) {
    this.#hasAccepted = Boolean(input.relay)
    this.#awaited = input.relay ? undefined : input.unreachable
    const isForSeat = name === "JoinRoom" || name === "ReconnectRoom"
    const response = await link.request(name, isForSeat ? { ...input, ...this.#config.describeAttempt() } : input)
    // The offer changes when its server restarts, whose address may have failed only because it was dead.
    if (response.relay) this.#offered = `${response.redirect} ${response.relay}`
    return response
  }

  /**
   * A reserved seat, or a join that a crash has undone, gets its login from this connection. A session token is also valid
   * without one.
   * @param {Link} link
   */
  async #tryToLogIn(link) {
    this.#firstLoginAt ??= Date.now()
    try {
      await within(LOGIN_PATIENCE_MS, this.#logIn(link, true))
    } catch (error) {
      // Another server may be able to check the login.
      if (link.error || (isTemporary(error) && Date.now() - this.#firstLoginAt < LOGIN_PATIENCE_MS)) throw link.error ?? error
    }
  }

  /** @param {Link} link @param {boolean} [isRepeated] Nobody would see an error of the page's function, and try again. */
  async #logIn(link, isRepeated) {
    const { token } = this.#config
    const fail = (/** @type {unknown} */ error) => Promise.reject(isRepeated ? failure("UNAVAILABLE", `the token function has failed: ${error}`) : error)
    const login = await link.request("Authenticate", { token: typeof token === "function" ? await Promise.resolve(token()).catch(fail) : token })
    if (!login.success) throw new RoomraftError("UNAUTHORIZED", login.error)
  }
}

/**
 * The request for the target of a redirect.
 * @param {Call} call
 * @param {{ roomId: string, reservation?: string }} redirect
 */
function redirected(call, { roomId, reservation }) {
  const { name, input } = call
  if (name !== "JoinRoom") return call
  // With the type, the first target picks another room if this one refuses the player. Later targets must not.
  const roomType = input.reservation ? undefined : input.roomType
  return { ...call, input: { ...input, roomType, roomId, reservation } }
}

/**
 * The request that makes a server relay the player to the target of its redirect.
 * @param {Call} call
 * @param {{ roomId: string, reservation?: string, relay: string }} redirect
 */
function relayed(call, redirect) {
  return { ...call, input: { ...redirected(call, redirect).input, relay: redirect.relay } }
}

/**
 * The request that makes a server wait for the room's next owner.
 * @param {Call} call
 * @param {string} unreachable The address of its present one.
 */
function avoiding(call, unreachable) {
  return { ...call, input: { ...call.input, unreachable } }
}
