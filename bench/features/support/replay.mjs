import { createClient } from "../../../src/gateway/web/roomraft.js"

/**
 * A room of the JavaScript client with its defaults, and the function that gives it a server's message. It leaves with `await using`.
 * @param {ArrayBuffer} state The first message.
 */
export async function replay(state) {
  /** @type {any} */
  let socket
  const give = (/** @type {string | ArrayBuffer} */ data) => socket.onmessage({ data })
  class Socket {
    constructor() {
      socket = this
      queueMicrotask(() => socket.onopen())
    }
    /** @param {string} text */
    send(text) {
      const [kind, id] = JSON.parse(text)
      if (kind === 0) give(JSON.stringify([1, id, { roomId: "room", playerId: "ada", sessionToken: "token" }]))
    }
    close() {}
  }
  const room = await createClient("unused", { WebSocket: Socket }).joinOrCreate("world")
  give(state)
  return { room, give, [Symbol.asyncDispose]: () => room.leave() }
}
