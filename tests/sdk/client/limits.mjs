import assert from "node:assert/strict"
import { test } from "node:test"
import { Client } from "../../../src/gateway/web/roomraft.js"
import { accept, Network, onRequest } from "./network.mjs"

test("a message above the server's size limit is refused by name, and the others are sent", async () => {
  const network = new Network({ a: {} })
  const room = await network.join()
  const errors = []
  room.onMessage("$error", ({ message }) => errors.push(message))
  const overhead = JSON.stringify([3, "RoomMessage", { type: "chat", data: "" }]).length
  network.last.receive(3, "$limits", { messageBytes: overhead + 300 })
  const texts = ["€".repeat(100), `${"€".repeat(100)}!`, "next"]
  assert.deepEqual(texts.map((text) => room.send("chat", text)), [true, false, true])
  await network.advance(0)
  assert.deepEqual(network.last.sent.slice(1).map(([, , { data }]) => data), [texts[0], texts[2]])
  assert.deepEqual(errors, [`"chat" was not sent: it exceeds the server's message size limit of ${overhead + 300} bytes`])
  assert.deepEqual(network.warnings, [])
})

test("a server that announces no size limit gets every message", async () => {
  assert.ok((await new Network({ a: {} }).join()).send("map", "x".repeat(2_000_000)))
})

test("an oversize request is not retried", async () => {
  const network = new Network({ a: { respond: (_, socket) => socket.onclose({ code: 1009, reason: "oversize" }) } })
  await assert.rejects(network.join(), { code: "INVALID_REQUEST", message: /message size limit/ })
  assert.equal(network.sockets.length, 1)
})

test("a full reconnect queue is reported once per outage", async () => {
  const network = new Network({ a: {} })
  const room = await network.join()
  for (const outages of [1, 2]) {
    network.last.onerror({})
    for (let count = 0; count < 300; count++) assert.equal(room.send("move"), count < 200)
    await network.advance(1_000)
    assert.equal(network.warnings.length, outages)
  }
  assert.match(network.warnings[0], /reconnect queue holds 200 messages/)
})

test("messages dropped before the first handler are reported once", async () => {
  const network = new Network({ a: {} })
  const room = await network.join()
  for (let data = 0; data < 1_005; data++) network.last.receive(3, "RoomMessage", { type: "tick", data })
  const ticks = []
  room.onMessage("tick", (tick) => ticks.push(tick))
  room.onMessage("other", () => {})
  await network.advance(1)
  assert.deepEqual([ticks[0], ticks.length, network.warnings.length], [5, 1_000, 1])
  assert.match(network.warnings[0], /oldest 5 messages/)
})

test("a server that is down does not hide the limit that another one names", async () => {
  const respond = onRequest((id, _, socket) => socket.receive(2, id, "UNAVAILABLE", "too many rooms"))
  await assert.rejects(new Network({ a: { respond }, b: { isDown: true } }).join(), { message: "too many rooms" })
})

test("a rate-limited leave is retried", async () => {
  const network = new Network({ a: {} })
  const room = await network.join()
  network.servers.a.respond = ([, id], socket) => {
    socket.receive(2, id, "RATE_LIMITED", "too many packets")
    socket.server.respond = accept
  }
  await network.run(room.leave())
  assert.deepEqual(network.last.sent.map(([, , name]) => name), ["JoinRoom", "LeaveRoom", "LeaveRoom"])
})

test("a list that the server truncates is fetched in full", async () => {
  const all = [..."abcde"].map((roomId) => ({ roomId }))
  const respond = onRequest((id, { offset = 0, limit = Infinity }, socket) => {
    const wanted = all.slice(offset, offset + limit)
    socket.receive(1, id, { rooms: wanted.slice(0, 2), nextOffset: wanted.length > 2 ? offset + 2 : undefined })
  })
  const network = new Network({ a: { respond } })
  assert.deepEqual(await network.run(new Client("a").list()), all)
  assert.deepEqual(await network.run(new Client("a").list({ offset: 1, limit: 3 })), all.slice(1, 4))
})

test("each undefined filter gets one warning", async () => {
  const network = new Network({ a: {} })
  const client = new Client("a")
  await network.run(client.joinOrCreate("arena", { metadata: { level: undefined, mode: null } }))
  await network.run(client.list({ limit: undefined, metadata: { map: undefined, level: undefined } }))
  assert.deepEqual(network.warnings.map((text) => text.match(/metadata\.\w+/)[0]), ["metadata.level", "metadata.map"])
})
