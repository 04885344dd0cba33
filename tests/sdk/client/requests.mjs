import assert from "node:assert/strict"
import { test } from "node:test"
import { accept, Network, onRequest } from "./network.mjs"

/** The requests that a socket has sent. */
const requestsOf = (socket) => socket.sent.filter((packet) => packet[2]?.type === "$request").map((packet) => packet[2].data)
const respond = (socket, { client, id }, outcome) => socket.receive(3, "RoomMessage", { type: "$response", data: { client, id, ...outcome } })
const hasLeft = (socket) => socket.sent.some((packet) => packet[2] === "LeaveRoom")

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
  await network.run(room.leave())
  await assert.rejects(room.request("buy"), { code: "UNAVAILABLE" })
})

test("a leave waits for the answers to earlier requests, and later ones are refused", async () => {
  const network = new Network({ a: {} })
  const room = await network.join()
  const outcomes = Promise.all([room.request("save"), room.request("steal").catch(({ code }) => code), room.leave()])
  await assert.rejects(network.run(room.request("late")), { code: "UNAVAILABLE", message: /was not sent/ })
  const [save, steal, late] = requestsOf(network.last)
  respond(network.last, steal, { error: { code: "REFUSED", message: "no" } })
  await network.advance(1_000)
  assert.deepEqual([room.status, hasLeft(network.last), late], ["playing", false, undefined])
  respond(network.last, save, { data: "saved" })
  assert.deepEqual(await network.run(outcomes), ["saved", "REFUSED", undefined])
  assert.deepEqual([room.status, hasLeft(network.last), network.now], ["left", true, 1_000])
})

test("without open requests a leave is sent at once, as a page that closes needs it", async () => {
  const network = new Network({ a: {} })
  const room = await network.join()
  room.leave()
  assert.ok(hasLeft(network.last))
})

const answering = (packet, socket) => (packet[0] === 3 ? respond(socket, packet[2].data, { data: "saved" }) : accept(packet, socket))
const KICKED = { type: "$left", data: { reason: "kicked", canReconnect: false } }

for (const [event, server, happen, expected] of [
  ["nothing", {}, () => {}, ["TIMEOUT", 10_000, true]],
  ["a lost connection", { respond: answering }, (socket) => socket.onerror({}), ["saved", 0, true]],
  ["a move", { respond: answering }, (socket) => socket.receive(3, "$redirect", { address: "a" }), ["saved", 0, true]],
  ["an outage", { isDown: true }, (socket) => socket.onerror({}), ["TIMEOUT", 10_000, false]],
  ["a removal", {}, (socket) => socket.receive(3, "RoomMessage", KICKED), ["TIMEOUT", 0, false]],
]) {
  for (const when of ["before", "after"]) {
    test(`a leave with an open request ends in order if ${event} comes ${when} it`, async () => {
      const network = new Network({ a: {} })
      const room = await network.join()
      const outcome = room.request("save").catch(({ code }) => code)
      network.servers.a = server
      if (when === "after") room.leave()
      happen(network.last)
      await network.run(room.leave())
      assert.deepEqual([await outcome, network.now, network.sockets.some(hasLeft)], expected)
      const count = network.sockets.length
      await network.advance(10_000)
      assert.deepEqual([room.status, network.sockets.length], ["left", count])
    })
  }
}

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
