import assert from "node:assert/strict"
import { test } from "node:test"
import { accept, Network, onRequest } from "./network.mjs"

/** The requests that a socket has sent. */
const requestsOf = (socket) => socket.sent.filter((packet) => packet[2]?.type === "$request").map((packet) => packet[2].data)
const respond = (socket, { client, id }, outcome) => socket.receive(3, "RoomMessage", { type: "$response", data: { client, id, ...outcome } })

test("a request resolves with its own answer, or rejects with the room's text", async () => {
  const network = new Network({ a: {} })
  const [room, heard] = [await network.join(), []]
  room.onMessage("$response", (data) => heard.push(data))
  const [bought, refused] = [room.request("buy", { id: "hat" }), room.request("steal")]
  const [first, second] = requestsOf(network.last)
  assert.deepEqual(second, { client: first.client, id: 2, oldest: 1, type: "steal" })
  respond(network.last, { ...first, client: "from before a reload" }, { data: 0 })
  respond(network.last, second, { error: { code: "REFUSED", message: "no" } })
  respond(network.last, first, { data: 30 })
  await assert.rejects(refused, { name: "RoomraftError", code: "REFUSED", message: "no" })
  assert.equal(await bought, 30)
  await network.advance(5_000)
  assert.deepEqual([requestsOf(network.last).length, heard], [2, []])
})

test("it is repeated unchanged after a reconnect, a restore and 2 s of silence, and is never uncertain", async () => {
  const network = new Network({ a: {} })
  const [room, uncertain, data] = [await network.join(), [], { id: "hat" }]
  room.onStatus((_, detail) => uncertain.push(detail.uncertain.map(({ type }) => type)))
  const bought = room.request("buy", data)
  room.send("wave")
  data.id = "changed later"
  const [request] = requestsOf(network.last)
  network.last.onerror({})
  await network.until(() => room.status === "playing")
  assert.deepEqual(requestsOf(network.last), [request])
  network.last.receive(3, "$uncertain", { messages: [{ type: "$request", data: request }] })
  network.last.receive(3, "$restored", { epoch: 2 })
  await network.advance(2_500)
  assert.deepEqual(requestsOf(network.last), [request, request, request])
  assert.deepEqual(uncertain, [["wave"], []])
  respond(network.last, request, { data: 1 })
  assert.equal(await bought, 1)
})

test("only a request that was sent ends as TIMEOUT, and one that has ended is never sent", async () => {
  const network = new Network({ a: {} })
  const room = await network.join()
  const sent = assert.rejects(room.request("buy"), { code: "TIMEOUT" })
  network.servers.a = { isDown: true }
  network.last.onerror({})
  const began = network.now
  await assert.rejects(network.run(room.request("buy", null, { timeoutMs: 1_500 })), { code: "UNAVAILABLE" })
  assert.equal(network.now - began, 1_500)
  await network.run(sent)
  network.servers.a = {}
  await network.until(() => room.status === "playing")
  assert.deepEqual(requestsOf(network.last), [])
  const open = assert.rejects(room.request("buy"), { code: "TIMEOUT", message: /has left/ })
  await network.run(Promise.all([room.leave(), open]))
  await assert.rejects(room.request("buy"), { code: "UNAVAILABLE" })
})

test("a request beyond a limit is rejected at once, with the limit", async () => {
  const limited = (packet, socket) => {
    socket.receive(3, "$limits", { messageBytes: 1_000 })
    accept(packet, socket)
  }
  const network = new Network({ a: { respond: limited } })
  const room = await network.join()
  await assert.rejects(room.request("buy", "x".repeat(1_000)), { code: "INVALID_REQUEST", message: /1000 bytes/ })
  await assert.rejects(room.request({ type: "buy" }), TypeError)
  await assert.rejects(room.request("buy", null, { timeoutMs: 0 }), TypeError)
  for (let count = 0; count < 100; count++) room.request("buy")
  await assert.rejects(room.request("buy"), { code: "RATE_LIMITED", message: /100 requests/ })
  assert.equal(requestsOf(network.last).length, 100)
})

test("a spectator's request is rejected", async () => {
  const watching = onRequest((id, _, socket) => socket.receive(1, id, { roomId: "room", sessionToken: "" }))
  const room = await new Network({ a: { respond: watching } }).join()
  await assert.rejects(room.request("buy"), { code: "INVALID_REQUEST", message: /spectators/ })
})
