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

for (const afterMs of [0, 100]) {
  test(`a search that is aborted ${afterMs} ms after its match is announced gives the seat up`, async () => {
    const [network, leaving] = [new Network({ a: { ...queue([WAITING], ["NOT_FOUND"]), handshakeMs: 200 } }), new AbortController()]
    const rejected = assert.rejects(new Client("a").findMatch("tag", { signal: leaving.signal }))
    await network.advance(1_000)
    network.last.receive(3, ...MATCH)
    if (afterMs) await network.advance(afterMs)
    leaving.abort()
    assert.deepEqual([requests(network, "LeaveQueue").length, requests(network, "JoinRoom").length], [1, 0])
    await network.run(rejected)
    assert.equal(network.openCount, 0)
  })
}

test("a join that takes long does not keep the queue's connection", async () => {
  const network = new Network({ a: { ...queue([MATCH]), handshakeMs: 3_000 } })
  new Client("a").findMatch("tag")
  await network.advance(4_500)
  assert.deepEqual(network.sockets.map(({ isClosed }) => isClosed), [true, false])
})

test("a search names the matches that the client has left, or that have refused it", async () => {
  const network = new Network({ a: queue([MATCH], ["INVALID_REQUEST"]) })
  const client = new Client("a")
  await assert.rejects(network.run(client.findMatch("tag")))
  network.servers.a = queue([MATCH])
  const room = await network.run(client.findMatch("tag"))
  await network.run(client.findMatch("tag"))
  room.id = "second"
  room.leave()
  await network.run(client.findMatch("tag"))
  assert.deepEqual(requests(network, "FindMatch").map(({ formerRooms }) => formerRooms), [undefined, ["room"], ["room"], ["room", "second"]])
})

for (const [reason, resume] of [["the match has not filled", "signed"], ["the match is over", undefined]]) {
  test(`after "${reason}", the next search has the token ${resume}`, async () => {
    const network = new Network({ a: queue([WAITING, MATCH]) })
    const client = new Client("a")
    const room = await network.run(client.findMatch("tag"))
    const next = new Promise((resolve) => room.onStatus(() => resolve(client.findMatch("tag"))))
    network.last.receive(3, "RoomMessage", { type: "$left", data: { reason } })
    await network.run(next)
    await network.run(client.findMatch("tag"))
    assert.deepEqual(requests(network, "FindMatch").map((input) => input.resume), [undefined, resume, undefined])
  })
}

for (const afterMs of [0, 1_000]) {
  test(`with singleSearch, a second call after ${afterMs} ms replaces the first`, async () => {
    const network = new Network({ a: queue([WAITING]) })
    const client = new Client("a", { singleSearch: true })
    const first = assert.rejects(client.findMatch("tag"), { reason: "replaced" })
    if (afterMs) await network.advance(afterMs)
    client.findMatch("tag", { skill: 1 })
    await network.run(first)
    await network.advance(1_000)
    assert.equal(network.openCount, 1)
  })
}

for (const afterMs of [-500, 0, 100, 250]) {
  test(`with singleSearch, the same call ${afterMs} ms after the match is announced gets its seat`, async () => {
    const [network, first] = [new Network({ a: { ...queue([WAITING]), handshakeMs: 200 } }), new AbortController()]
    const client = new Client("a", { singleSearch: true })
    const { respond } = network.servers.a
    network.servers.a.respond = (packet, socket) => setTimeout(() => respond(packet, socket), 100)
    const replaced = assert.rejects(client.findMatch("tag", { signal: first.signal }), { reason: "replaced" })
    setTimeout(() => network.last.receive(3, ...MATCH), 1_000)
    await network.advance(1_000 + afterMs)
    const second = client.findMatch("tag")
    first.abort()
    const [room] = await network.run(Promise.all([second, replaced]))
    const calls = ["FindMatch", "LeaveQueue", "LeaveRoom"].map((name) => requests(network, name).length)
    assert.deepEqual([room.status, calls], ["playing", [1, 0, 0]])
  })
}

test("a match that the client has reconnected to counts as well", async () => {
  const network = new Network({ a: queue([MATCH]) })
  const client = new Client("a")
  await network.run(client.reconnect("secret"))
  network.last.receive(3, "RoomMessage", { type: "$left", data: { reason: "voted out" } })
  await network.run(client.findMatch("tag"))
  assert.deepEqual(requests(network, "FindMatch")[0].formerRooms, ["room"])
})

for (const [refusals, winner] of [[[], "tag"], [["INVALID_REQUEST"], "duel"]]) {
  test(`with singleSearch, of two matches at once only ${winner} is played, and other searches end`, async () => {
    const network = new Network({ a: queue([WAITING], refusals) })
    const client = new Client("a", { singleSearch: true })
    const outcomes = Promise.allSettled(["tag", "duel", "race"].map((name) => client.findMatch(name).then(() => name)))
    await network.advance(1_000)
    for (const socket of network.sockets.slice(0, 2)) socket.receive(3, ...MATCH)
    const played = (await network.run(outcomes)).flatMap(({ value }) => value ?? [])
    const joins = requests(network, "JoinRoom").length
    assert.deepEqual([played, network.openCount, joins + requests(network, "LeaveQueue").length], [[winner], 1, 3])
  })
}

test("without singleSearch, one client waits for several players", async () => {
  const network = new Network({ a: queue([MATCH]) })
  const client = new Client("a")
  await network.run(Promise.all([client.findMatch("tag"), client.findMatch("tag")]))
  assert.equal(network.openCount, 2)
})
