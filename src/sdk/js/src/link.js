import { withoutQuery } from "./address.js"
import { countdown, stopwatch } from "./countdown.js"
import { BlockedAddressError, failure, RoomraftError } from "./error.js"
import { Heartbeat } from "./heartbeat.js"
import { toJson } from "./json.js"
import { links, watchPageCache } from "./page_cache.js"
import { preciseNow } from "./runtime.js"
import { Reader } from "./state.js"

/** @typedef {import("./client.js").Config} Config */
/** @typedef {{ resolve: (response?: any) => void, reject: (error: Error) => void, sentCount: number, name?: string }} Pending */

export const PACKET = { request: 0, response: 1, error: 2, message: 3, step: 8, heartbeat: 9 }
export const STEP_TYPE = "$step"
/** The name under which binary messages are passed on. */
export const BINARY = Symbol("binary")
export const LEAVE_TIMEOUT_MS = 3_000
/** The handshake is tracked like a request with this id. */
const HANDSHAKE = 0
const CLOSE_TOO_LARGE = 1009

/** One WebSocket and its pending requests. It closes once, whatever the reason. */
export class Link {
  heartbeat = new Heartbeat()
  hasOpened = false
  messageBytesMax = Infinity
  /** Whether it closed because the server stopped responding. */
  isSilent = false
  /** Whether it was closed because of a packet that it has sent. */
  hasRejectedPacket = false
  /** Whether `LeaveRoom` has succeeded. */
  hasLeft = false
  /** @type {((acknowledgement: import("./numbered_sends.js").Acknowledgement) => void) | undefined} */
  onEcho
  /** @type {string[]} Messages that the server may not have read yet. */
  unconfirmed = []
  /** @type {RoomraftError | undefined} Why it closed. */
  error
  #addresses
  #socket
  #label
  #timeoutMs
  #sentCount = 0
  #lastId = HANDSHAKE
  /** @type {Map<number, Pending>} */
  #requests = new Map()
  /** @type {ReturnType<typeof setInterval> | undefined} */
  #ticker
  #lap = stopwatch()
  /** @type {[string | symbol, any][]} Messages since the last response, until there is a listener. */
  #backlog = []
  /** @type {((name: string | symbol, data: any) => void) | undefined} */
  #onMessage
  /** @type {((error: RoomraftError) => void) | undefined} */
  #onClose

  /** @param {Config} config @param {string} url */
  constructor({ Socket, attemptMs, addresses }, url) {
    this.url = url
    this.#addresses = addresses
    this.#label = withoutQuery(url)
    this.#timeoutMs = attemptMs
    const socket = (this.#socket = openSocket(Socket, url))
    links.add(this)
    watchPageCache()
    socket.binaryType = "arraybuffer"
    socket.onopen = () => {
      // WeChat, and React Native on Android, ignore `close` during the handshake.
      if (this.error) return socket.close()
      this.hasOpened = true
      this.#requests.get(HANDSHAKE)?.resolve(this)
      this.#startTicker()
    }
    socket.onmessage = (/** @type {MessageEvent} */ { data }) => {
      try {
        this.#read(data)
      } catch (error) {
        this.close(`${this.#label} sent an unreadable packet: ${/** @type {Error} */ (error).message}`)
      }
    }
    // Not every class follows a failed handshake with a close event. Browsers and Node give no reason.
    socket.onerror = (/** @type {ErrorEvent | undefined} */ event) => {
      this.close(`the connection to ${this.#label} failed${event?.message ? `: ${event.message}` : ""}`)
    }
    socket.onclose = (/** @type {CloseEvent} */ event) => this.#closedByServer(event)
    /** @type {Promise<Link>} */
    this.opened = this.#expect(HANDSHAKE, attemptMs, "accept the connection")
  }

  /** @param {string} name @param {any} input */
  request(name, input, timeoutMs = this.#timeoutMs) {
    const id = ++this.#lastId
    const packet = JSON.stringify([PACKET.request, id, name, input])
    const response = this.#expect(id, timeoutMs, `answer ${name}`, name)
    if (!this.error) this.#socket.send(packet)
    return response
  }

  /** @param {string} packet A message, which gets no response. */
  send(packet) {
    this.#sentCount++
    this.unconfirmed.push(packet)
    if (!this.error) this.#socket.send(packet)
  }

  /** @param {any} data A prediction sends it again if it has to, so it is never unconfirmed. */
  sendStep(data) {
    if (!this.error) this.#socket.send(toJson([PACKET.step].concat(data)))
    return true
  }

  /**
   * Starts with the messages that arrived since the last response.
   * @param {(name: string | symbol, data: any) => void} onMessage
   * @param {(error: RoomraftError) => void} onClose
   */
  listen(onMessage, onClose) {
    this.#onMessage = onMessage
    this.#onClose = onClose
    for (const [name, data] of this.#backlog.splice(0)) onMessage(name, data)
    if (this.error) onClose(this.error)
  }

  /** Sends a heartbeat now. */
  check() {
    if (this.error) return
    this.#startTicker()
    this.#sendHeartbeat(true)
  }

  /** @param {string} [reason] @param {number} [closeCode] */
  close(reason = "the client closed the connection", closeCode) {
    if (this.error) return
    this.error = Object.assign(failure("CONNECTION_CLOSED", reason), { closeCode })
    links.delete(this)
    clearInterval(this.#ticker)
    for (const { reject } of this.#requests.values()) reject(this.error)
    this.#socket.close()
    this.#onClose?.(this.error)
  }

  /** @param {CloseEvent} event */
  #closedByServer({ code, reason }) {
    let message = `${this.#label} closed the connection (${[code, reason].join(" ").trim()})`
    this.hasRejectedPacket = code === CLOSE_TOO_LARGE || reason === "malformed"
    if (code === CLOSE_TOO_LARGE) {
      message += ": a packet exceeds its message size limit"
      // A retry would be just as large.
      for (const { reject } of this.#requests.values()) reject(new RoomraftError("INVALID_REQUEST", message))
    }
    this.close(message, code)
  }

  /** @param {number} id @param {number} timeoutMs @param {string} action @param {string} [name] @returns {Promise<any>} */
  #expect(id, timeoutMs, action, name) {
    if (this.error) return Promise.reject(this.error)
    const expire = () => {
      const message = `${this.#label} did not ${action} within ${timeoutMs / 1000} s`
      this.#requests.get(id)?.reject(failure("TIMEOUT", message))
    }
    const cancel = countdown(timeoutMs, expire, () => this.heartbeat.isTransferring)
    const response = new Promise((resolve, reject) => {
      this.#requests.set(id, { resolve, reject, sentCount: this.#sentCount, name })
    })
    return response.finally(() => {
      cancel()
      this.#requests.delete(id)
    })
  }

  /** @param {string | ArrayBuffer} packet */
  #read(packet) {
    if (this.error) return
    const [kind, id, data, message, detail] = typeof packet === "string" ? JSON.parse(packet) : asPacket(packet)
    if (kind === PACKET.heartbeat) {
      this.#confirm(this.heartbeat.onReply(preciseNow(), id))
      return this.onEcho?.({ handled: data, uncertain: message })
    }
    this.heartbeat.onPacket()
    if (kind === PACKET.message) return this.#pass(id, data)
    const request = (kind === PACKET.response || kind === PACKET.error) && this.#requests.get(id)
    if (!request) return
    this.#backlog = []
    this.#confirm(request.sentCount)
    this.hasLeft ||= kind === PACKET.response && request.name === "LeaveRoom"
    if (kind === PACKET.response) request.resolve(data)
    else request.reject(failure(data, message, detail?.reason))
  }

  /** @param {string | symbol} name @param {any} data */
  #pass(name, data) {
    if (name === "$busy") this.#onBusy(data)
    else if (name === "$limits") this.messageBytesMax = data.messageBytes
    else if (name === "$addresses") this.#addresses.learn(data.addresses, this.url)
    else if (this.#onMessage) this.#onMessage(name, data)
    else this.#backlog.push([name, data])
  }

  /** @param {{ bytes?: number, receiving?: boolean }} notice */
  #onBusy(notice) {
    this.#lap = stopwatch()
    this.heartbeat.onBusy(notice)
  }

  /**
   * The server reads in order, so a reply confirms every message sent before its request.
   * @param {number} count
   */
  #confirm(count) {
    this.unconfirmed.splice(0, this.unconfirmed.length - (this.#sentCount - count))
  }

  #startTicker() {
    clearInterval(this.#ticker)
    this.#lap = stopwatch()
    this.#ticker = setInterval(() => this.#tick(), 1_000)
  }

  #tick() {
    const action = this.heartbeat.tick(this.unconfirmed.length ? this.#sentCount : 0, Math.floor(this.#lap() / 1_000))
    if (action === "check" || action === "periodic") this.#sendHeartbeat(action === "check")
    if (action !== "silent") return
    this.isSilent = true
    this.close(`${this.#label} has been silent for ${this.heartbeat.age} s`)
  }

  /** @param {boolean} isCheck */
  #sendHeartbeat(isCheck) {
    const number = this.heartbeat.onSent(preciseNow(), this.#sentCount, totalLength(this.unconfirmed), isCheck)
    this.#socket.send(`[${PACKET.heartbeat},${number}]`)
  }
}

/** @param {string[]} packets */
export function totalLength(packets) {
  return packets.reduce((sum, { length }) => sum + length, 0)
}

/** @param {Config["Socket"]} Socket @param {string} url */
function openSocket(Socket, url) {
  try {
    return new Socket(url)
  } catch (error) {
    const { name, message } = /** @type {Error} */ (error)
    const hint = name === "SecurityError" && url.startsWith("ws:") ? " (an https: page needs wss:)" : ""
    const text = `cannot connect to ${url}${hint}: ${message}`
    throw new BlockedAddressError("INVALID_REQUEST", text.split(url).join(withoutQuery(url)))
  }
}

/** @param {Link} link The server keeps a seat that the player had before its call. */
export function giveUpSeat(link) {
  return link.request("LeaveRoom", { cancels: true }, LEAVE_TIMEOUT_MS).catch(() => {})
}

/** @param {ArrayBuffer} buffer */
function asPacket(buffer) {
  const tick = Reader.tick(buffer)
  return [PACKET.message, tick ? "$tick" : BINARY, tick ?? buffer]
}
