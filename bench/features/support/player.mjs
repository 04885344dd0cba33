import { once } from "node:events"

/** A connection that speaks the players' packets and keeps none, so that thousands of them cost little. */
export class Player {
  /** All that it has received. */
  bytes = 0
  /** @type {((packet: any[]) => void) | undefined} Gets each packet that is no answer. */
  onPacket
  /** @type {((message: ArrayBuffer) => void) | undefined} */
  onBinary
  /** @type {Map<string, PromiseWithResolvers<any>>} */
  #waiting = new Map()
  #calls = 0
  #requests = 0
  #name = crypto.randomUUID().slice(0, 8)
  #socket

  /** @param {string} url */
  static async connect(url) {
    const socket = new WebSocket(url)
    const player = new Player(socket)
    await once(socket, "open")
    return player
  }

  /** @param {WebSocket} socket */
  constructor(socket) {
    this.#socket = socket
    socket.binaryType = "arraybuffer"
    socket.onmessage = ({ data }) => this.#receive(data)
    socket.onclose = ({ code, reason }) => {
      for (const { reject } of this.#waiting.values()) reject(new Error(`the connection was closed: ${code} ${reason}`))
    }
  }

  /** @param {string} name @param {object} input */
  call(name, input = {}) {
    const id = ++this.#calls
    return this.#exchange(`call ${id}`, [0, id, name, input])
  }

  /** Joins with the forms of state that the clients ask for. @param {object} input */
  join(input) {
    return this.call("JoinRoom", { compactState: true, listShifts: true, motion: true, ...input })
  }

  leave() {
    return this.call("LeaveRoom")
  }

  /** @param {string} type @param {unknown} [data] @param {number} [number] Makes the room acknowledge it. */
  send(type, data, number) {
    this.#socket.send(JSON.stringify([3, "RoomMessage", { type, data }, ...(number ? [number] : [])]))
  }

  /** Only one may be unanswered. @param {string} type @param {unknown} [data] */
  request(type, data) {
    const id = ++this.#requests
    const request = { client: this.#name, id, oldest: id, type, data }
    return this.#exchange(`request ${id}`, [3, "RoomMessage", { type: "$request", data: request }])
  }

  close() {
    this.#socket.close()
  }

  /** @param {string} key @param {unknown[]} packet @returns {Promise<any>} */
  #exchange(key, packet) {
    const answer = Promise.withResolvers()
    this.#waiting.set(key, answer)
    this.#socket.send(JSON.stringify(packet))
    return answer.promise.finally(() => this.#waiting.delete(key))
  }

  /** @param {string | ArrayBuffer} message */
  #receive(message) {
    this.bytes += Buffer.byteLength(message)
    if (typeof message !== "string") return this.onBinary?.(message)
    if (!this.onPacket && this.#waiting.size === 0) return
    const packet = JSON.parse(message)
    const [kind, id, body] = packet
    const response = kind === 3 && body?.type === "$response" ? body.data : undefined
    const answer = this.#waiting.get(response ? `request ${response.id}` : kind === 1 || kind === 2 ? `call ${id}` : "")
    if (!answer) this.onPacket?.(packet)
    else if (kind === 2 || response?.error) answer.reject(new Error(message))
    else answer.resolve(response ? response.data : body)
  }
}
