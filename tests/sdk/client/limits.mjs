import assert from "node:assert/strict"
import { test } from "node:test"
import { Client } from "../../../src/gateway/web/roomraft.js"
import { Network } from "./network.mjs"

test("a server that announces no size limit gets every message", async () => {
  assert.ok((await new Network({ a: {} }).join()).send("map", "x".repeat(2_000_000)))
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

test("each undefined filter gets one warning", async () => {
  const network = new Network({ a: {} })
  const client = new Client("a")
  await network.run(client.joinOrCreate("arena", { metadata: { level: undefined, mode: null } }))
  await network.run(client.list({ limit: undefined, metadata: { map: undefined, level: undefined } }))
  assert.deepEqual(network.warnings.map((text) => text.match(/metadata\.\w+/)[0]), ["metadata.level", "metadata.map"])
})
