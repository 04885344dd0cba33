// Aborted and repeated searches, also within one task, as React makes them. The rest is in ../scenarios.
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

for (const listShifts of [true, false]) {
  test(`with listShifts ${listShifts}, a match's join and every other request for a seat says so`, async () => {
    const network = new Network({ a: queue([MATCH]) })
    const client = new Client("a", { listShifts })
    const calls = [client.findMatch("tag"), client.join("room"), client.watch("room"), client.reconnect("secret")]
    const [, , spectator] = await network.run(Promise.all(calls))
    // A server gives spectators no token.
    spectator.token = ""
    for (const socket of network.sockets.filter(({ isClosed }) => !isClosed)) socket.end(1006)
    await network.advance(1_000)
    const asked = (name) => requests(network, name).map((input) => input.listShifts ?? false)
    assert.deepEqual([asked("JoinRoom"), asked("ReconnectRoom")], [Array(4).fill(listShifts), Array(4).fill(listShifts)])
    assert.deepEqual(asked("FindMatch"), [false])
  })
}
