import assert from "node:assert/strict"
import { test } from "node:test"
import { Network, onRequest } from "./network.mjs"

const DRAWING = "x".repeat(400_000)

/** A player whose heartbeats get no reply. */
async function stalled() {
  const network = new Network({ a: {} })
  const room = await network.join()
  network.servers.a.respond = () => {}
  return { network, room, socket: network.last }
}

test("an announced download keeps the connection, and the usual timeout applies after it", async () => {
  const { network, room, socket } = await stalled()
  socket.receive(3, "$busy", { bytes: DRAWING.length })
  await network.advance(40_000)
  assert.equal(room.status, "playing")
  assert.ok(socket.sent.length > 10, "the server keeps hearing from the client")
  socket.receive(3, "RoomMessage", { type: "drawing", data: DRAWING })
  await network.advance(7_000)
  assert.equal(room.status, "reconnecting")
})

test("a download that never completes times out", async () => {
  const { network, room, socket } = await stalled()
  socket.receive(3, "$busy", { bytes: 80 * 1024 })
  await network.until(() => room.status === "reconnecting")
  assert.equal(network.now, 13_000)
})

test("an upload gets time in proportion to its size", async () => {
  for (const [data, lostAt] of [["small", 4_000], [DRAWING, 16_000]]) {
    const { network, room } = await stalled()
    room.send("drawing", data)
    await network.until(() => room.status === "reconnecting")
    assert.equal(network.now, lostAt)
  }
})

test("an upload lasts while the server reports progress, and its heartbeat confirms no later message", async () => {
  const { network, room, socket } = await stalled()
  const reports = []
  room.onStatus((_, { uncertain }) => reports.push(uncertain))
  setInterval(() => socket.receive(3, "$busy", { receiving: true }), 1_000)
  room.send("drawing", DRAWING)
  await network.advance(2_000)
  room.send("later")
  await network.advance(40_000)
  socket.receive(9)
  socket.onerror({})
  assert.deepEqual(reports, [[{ type: "later" }]])
})

test("a large first state may take longer than the join's timeout", async () => {
  const respond = onRequest((id, _, socket) => {
    socket.server.respond = () => {}
    socket.receive(1, id, { roomId: "room", state: true })
    socket.receive(3, "$busy", { bytes: DRAWING.length })
    setTimeout(() => socket.receive(3, "RoomMessage", { type: "$state", data: DRAWING, whole: true }), 30_000)
  })
  assert.equal((await new Network({ a: { respond } }).join()).state, DRAWING)
})
