// Feeds the client with the messages in the file that is the argument, and compares its state after each of them.
import assert from "node:assert"
import { readFileSync } from "node:fs"
import { Client } from "../../src/gateway/web/roomraft.js"

/** A server that lets everybody in. */
class Socket {
  static last
  constructor() {
    Socket.last = this
    queueMicrotask(() => this.onopen())
  }
  send(text) {
    const [kind, id] = JSON.parse(text)
    const answer = { roomId: "room", playerId: "player", sessionToken: "token" }
    if (kind === 0) this.onmessage({ data: JSON.stringify([1, id, answer]) })
  }
  close() {}
}

const updates = JSON.parse(readFileSync(process.argv[2]))

/** Returns `room.state` as it was after each update. @param {object} [options] */
async function replay(options) {
  const room = await new Client("server", { WebSocket: Socket, ...options }).joinOrCreate("any")
  const states = updates.map(({ message, state }) => {
    const { buffer, byteOffset, byteLength } = Buffer.from(message, "base64")
    Socket.last.onmessage({ data: buffer.slice(byteOffset, byteOffset + byteLength) })
    assert.deepEqual(room.state, state)
    return room.state
  })
  await room.leave()
  return states
}

const mutable = await replay()
assert.strictEqual(mutable.at(-1), mutable.at(-2), "by default, the state is updated in place")
const immutable = await replay({ immutableState: true })
updates.forEach(({ state }, index) => assert.deepEqual(immutable[index], state, "earlier states never change"))
assert.strictEqual(immutable.at(-1).board, immutable.at(-2).board, "unchanged parts are shared")

const room = await new Client("server", { WebSocket: Socket }).joinOrCreate("any")
for (const update of [
  { data: { ada: { target: 1, shield: 2 } }, whole: true },
  { data: { ada: { target: null, shield: null } }, patch: true, nulls: [["ada", "target"]] },
]) {
  Socket.last.onmessage({ data: JSON.stringify([3, "RoomMessage", { type: "$state", ...update }]) })
}
assert.deepStrictEqual(room.state, { ada: { target: null } }, "a JSON patch can set a field to null")
await room.leave()

/** The room lets the player in, and removes it before it has shown its state: at once, or a little later. */
class Brief extends Socket {
  static later
  send(text) {
    const [kind, id] = JSON.parse(text)
    if (kind !== 0) return
    const answer = { roomId: "room", playerId: "player", sessionToken: "token", state: true }
    this.onmessage({ data: JSON.stringify([1, id, answer]) })
    const left = { type: "$left", data: { roomId: "room", reason: "over", canReconnect: false } }
    Brief.later(() => this.onmessage({ data: JSON.stringify([3, "RoomMessage", left]) }))
  }
}

for (const later of [(call) => call(), setTimeout]) {
  Brief.later = later
  await assert.rejects(new Client("server", { WebSocket: Brief }).joinOrCreate("any"), { code: "REMOVED" })
}
