import assert from "node:assert/strict"
import { test } from "node:test"
import { Client } from "../../../src/gateway/web/roomraft.js"
import { accept, Network } from "./network.mjs"

const WAITING = ["$waiting", { waitedMs: 0, resume: "signed" }]
const MATCH = ["$match", { roomId: "room", reservation: "seat", team: 1 }]

/** A server that sends these messages after each `FindMatch`, and refuses the first joins with these codes. */
function queue(messages, refusals = []) {
  const respond = (packet, socket) => {
    const [, id, name] = packet
    if (name === "JoinRoom" && refusals.length) return socket.receive(2, id, refusals.shift(), "no")
    accept(packet, socket)
    if (name === "FindMatch") for (const message of messages) socket.receive(3, ...message)
  }
  return { respond }
}

function requests(network, name) {
  return network.sockets.flatMap(({ sent }) => sent.filter((packet) => packet[2] === name).map((packet) => packet[3]))
}

test("after a long wait and a lost connection, the ticket goes to another server with its token", async () => {
  const network = new Network({ a: queue([WAITING, ["$waiting", { waitedMs: 1 }]]), b: queue([MATCH]) })
  const found = new Client(["a", "b"]).findMatch("tag", { skill: 7, playerData: "hat" })
  await network.advance(100_000)
  network.last.onerror({})
  const room = await network.run(found)
  assert.deepEqual([room.id, room.team, room.address, network.openCount], ["room", 1, "ws://b/", 1])
  const ticket = { queue: "tag", skill: 7, addresses: true, reasons: true }
  assert.deepEqual(requests(network, "FindMatch"), [ticket, { ...ticket, resume: "signed" }])
  const [{ reservation, playerData }] = requests(network, "JoinRoom")
  assert.deepEqual([reservation, playerData], ["seat", "hat"])
})

test("a player whose seat is gone waits again, and one whom the room refuses does not", async () => {
  const network = new Network({ a: queue([WAITING, MATCH], ["NOT_FOUND", "INVALID_REQUEST"]) })
  await assert.rejects(network.run(new Client("a").findMatch("tag")), { code: "INVALID_REQUEST" })
  assert.deepEqual([requests(network, "FindMatch").map(({ resume }) => resume), network.openCount], [[undefined, "signed"], 0])
})

test("a full queue is reported at once", async () => {
  const refusal = { code: "NOT_FOUND", message: "the queue is full", reason: "full" }
  const network = new Network({ a: queue([["$unmatched", refusal]]) })
  await assert.rejects(network.run(new Client("a").findMatch("tag")), refusal)
  assert.deepEqual([network.now, network.openCount], [0, 0])
})

for (const [when, server, isTime] of [
  ["before it starts", {}, () => true],
  ["while it connects", { handshakeMs: 2_000 }, (network) => network.sockets.length > 0],
  ["while it waits", queue([WAITING]), (network) => network.now > 5_000],
  ["while it joins", queue([MATCH]), (network) => requests(network, "JoinRoom").length > 0],
]) {
  test(`a search that is aborted ${when} leaves nothing behind`, async () => {
    const [network, leaving] = [new Network({ a: server }), new AbortController()]
    if (isTime(network)) leaving.abort("bored")
    const rejected = assert.rejects(new Client("a").findMatch("tag", { signal: leaving.signal }), (reason) => reason === "bored")
    await network.until(() => isTime(network))
    leaving.abort("bored")
    await network.run(rejected)
    assert.deepEqual([network.openCount, requests(network, "LeaveRoom").length], [0, requests(network, "JoinRoom").length])
  })
}
