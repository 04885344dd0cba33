import assert from "node:assert/strict"
import { test } from "node:test"
import { createClient } from "../../../src/gateway/web/roomraft.js"
import { accept, Network } from "./network.mjs"

/** A player, and a function that sends it a message of the room. */
async function player(options) {
  const network = new Network({ a: {} })
  const room = await network.join(undefined, options)
  return { network, room, say: (type, data) => network.last.receive(3, "RoomMessage", { type, data }) }
}

test('"*" gets every message once, with its type, after the handlers of that type', async () => {
  const [{ network, room, say }, heard] = [await player(), []]
  say("early", 1)
  const remove = room.onMessage("*", (data, type) => heard.push(`any ${type} ${data}`))
  room.onMessage("hit", (...values) => heard.push(`hit ${values}`))
  await network.advance(0)
  say("hit", 2)
  say("*", 3)
  say("$own", 4)
  remove()
  say("hit", 5)
  assert.deepEqual(heard, ["any early 1", "hit 2", "any hit 2", "any * 3", "any $own 4", "hit 5"])
})

test('"*" gets neither answers nor binary messages, and does not keep errors from the console', async () => {
  const [{ network, room, say }, types] = [await player(), []]
  room.onMessage("*", (_, type) => types.push(type))
  await network.advance(0)
  say("$response", { client: "other", id: 1 })
  network.last.onmessage({ data: new ArrayBuffer(4) })
  say("$error", { message: "too fast" })
  assert.deepEqual([types, network.warnings], [["$error"], ["roomraft: too fast"]])
})

test("the handlers of both states of one moment see both", async () => {
  const [{ network, room }, seen] = [await player(), []]
  room.onState(() => seen.push(`state ${room.state}/${room.own}`))
  room.onMessage("$own", () => seen.push(`own ${room.state}/${room.own}`))
  await network.advance(0)
  network.last.receive(3, "$both", {})
  for (const type of ["$state", "$own"]) network.last.receive(3, "RoomMessage", { type, data: 1, whole: true })
  assert.deepEqual(seen, ["state 1/1", "own 1/1"])
})

test("a status handler can send an uncertain message again, ahead of later ones", async () => {
  const { network, room } = await player()
  room.onStatus((_, { uncertain }) => uncertain.forEach(({ type }) => room.send(type)))
  room.send("one")
  network.last.onerror({})
  room.send("two")
  await network.advance(1)
  assert.deepEqual(network.last.sent.slice(1).map((packet) => packet[2].type), ["one", "two"])
})

test("a request is repeated with the data that it had at the call", async () => {
  const [{ network, room }, data] = [await player(), { id: "hat" }]
  room.request("buy", data)
  data.id = "changed later"
  network.last.receive(3, "$restored", { epoch: 2 })
  assert.deepEqual(network.last.sent.at(-1)[2].data.data, { id: "hat" })
})

test("without open requests a leave is sent at once, as a page that closes needs it", async () => {
  const { network, room } = await player()
  room.leave()
  assert.equal(network.last.sent.at(-1)[2], "LeaveRoom")
})

test("a leave in the task that gives the seat back leaves no connection", async () => {
  const { network, room } = await player()
  network.servers.a.respond = (packet, socket) => {
    accept(packet, socket)
    room.leave()
  }
  network.last.onerror({})
  await network.advance(1_000)
  assert.deepEqual([room.status, network.openCount], ["left", 0])
})

test("without keepMessages, a later handler gets nothing from the time without one", async () => {
  const [{ network, room, say }, heard] = [await player({ keepMessages: false }), []]
  room.onMessage("turn", () => {})()
  await network.advance(0)
  say("turn", 1)
  room.onMessage("turn", (turn) => heard.push(turn))
  say("turn", 2)
  await network.advance(0)
  assert.deepEqual(heard, [2])
})

test("own states push no waiting message out, and only the latest of them waits", async () => {
  const [{ network, room, say }, heard] = [await player(), []]
  for (let count = 0; count < 1_000; count++) {
    say("$own", count)
    say("level", count)
    say("$own", count)
  }
  room.onMessage("*", (data, type) => heard.push(`${type} ${data}`))
  await network.advance(1)
  assert.deepEqual(heard, Array.from({ length: 1_000 }, (_, count) => `level ${count}`).concat("$own 999"))
})

test("createClient keeps messages between two handlers", async () => {
  const [network, heard] = [new Network({ a: {} }), []]
  const room = await network.run(createClient("a").join("room"))
  room.onMessage("turn", () => {})()
  await network.advance(0)
  network.last.receive(3, "RoomMessage", { type: "turn", data: 1 })
  room.onMessage("turn", (turn) => heard.push(turn))
  await network.advance(0)
  assert.deepEqual(heard, [1])
})

test("a handler of errors gets them, while createClient keeps the other messages", async () => {
  const [network, heard] = [new Network({ a: {} }), []]
  const room = await network.run(createClient("a").join("room"))
  const say = (type, data) => network.last.receive(3, "RoomMessage", { type, data })
  say("$error", "early")
  room.onMessage("$error", (error) => heard.push(error))
  for (const turn of [1, 2]) {
    await network.advance(0)
    say("turn", turn)
    say("$error", "at once")
    const remove = room.onMessage("turn", (data) => heard.push(data))
    await network.advance(0)
    remove()
  }
  assert.deepEqual(heard, ["early", "at once", 1, "at once", 2])
})

test("without keepMessages, a handler of errors ends the wait like any other", async () => {
  const [{ network, room, say }, heard] = [await player({ keepMessages: false }), []]
  room.onMessage("$error", () => {})
  await network.advance(0)
  say("turn", 1)
  room.onMessage("turn", (turn) => heard.push(turn))
  await network.advance(0)
  assert.deepEqual(heard, [])
})
