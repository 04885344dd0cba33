import assert from "node:assert/strict"
import { test } from "node:test"
import { Client } from "../../../src/gateway/web/roomraft.js"
import { accept, Network } from "./network.mjs"

const HANGS = { handshakeMs: Infinity }
const FIREFOX = { userAgent: "Gecko/20100101 Firefox/140.0" }

test("a token function that hangs ends a join after 10 s, and one that fails does not end a reconnect", async () => {
  const network = new Network({ a: {} })
  await assert.rejects(network.join("a", { token: () => new Promise(() => {}) }), { code: "TIMEOUT" })
  assert.deepEqual([network.now, network.openCount], [10_000, 0])
  await network.run(new Client("a", { token: () => Promise.reject(new Error("logged out")) }).reconnect("session"))
})

/** Returns how many WebSockets failed during an outage of 25 s. @param {(server: object) => Promise<object>} probe */
async function outageInFirefox(probe) {
  const server = {}
  const fetch = (url) => (url === "http://a/game/roomraft.js" ? probe(server) : { ok: false })
  const network = new Network({ a: server }, { navigator: FIREFOX, fetch })
  const room = await network.join("a/game?token=secret")
  server.isDown = true
  network.last.onerror({})
  await network.advance(25_000)
  server.isDown = false
  await network.advance(2_000)
  assert.equal(room.status, "playing")
  return network.sockets.length - 2
}

test("Firefox polls over HTTP instead of opening WebSockets that fail", async () => {
  assert.equal(await outageInFirefox(async ({ isDown }) => ({ ok: !isDown })), 3)
})

test("Firefox reconnects on a page that blocks the probes", async () => {
  await outageInFirefox(() => Promise.reject(new TypeError("NetworkError")))
})

test("Firefox aborts a handshake that would block another port of the host", async () => {
  const network = new Network({ "a:1": HANGS, "a:2": { handshakeMs: 100 } }, { navigator: FIREFOX })
  let handshakes
  setTimeout(() => (handshakes = network.openCount), 3_050)
  await network.join()
  assert.equal(handshakes, 1)
})

test("joinNamed never joins by type alone", async () => {
  const network = new Network({ a: {} })
  await network.run(new Client("a").joinNamed("guild", undefined))
  assert.equal(network.last.sent[0][3].roomKey, "")
})

test("an end that arrives with the join reaches a handler that is added afterwards", async () => {
  const respond = (packet, socket) => {
    accept(packet, socket)
    if (packet[2] === "JoinRoom") socket.receive(3, "RoomMessage", { type: "$left", data: { reason: "over" } })
  }
  const network = new Network({ a: { respond } })
  const [room, heard] = [await network.join(), []]
  room.onStatus((status, { error }) => heard.push([status, error.detail]))
  await network.advance(0)
  assert.deepEqual(heard, [["left", "over"]])
})
