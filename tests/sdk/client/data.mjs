// What a page gives the client arrives whole, or the call throws.
import assert from "node:assert/strict"
import { test } from "node:test"
import { createClient } from "../../../src/gateway/web/roomraft.js"
import { Network } from "./network.mjs"

const COLLECTIONS = { set: new Set([7, 8]), map: new Map([[7, new Set(["a"])]]), bytes: new Uint8Array([7, 8]) }
const SHOWN = JSON.stringify({ set: [7, 8], map: { 7: ["a"] }, bytes: [7, 8] })
const WAYS = {
  send: (_, room, data) => room.send("put", data),
  request: (_, room, data) => room.request("put", data),
  step: (_, room, data) => room.send("$step", [1, data]),
  playerData: (client, _, playerData) => client.join("room", { playerData }),
  options: (client, _, options) => client.create("arena", { options }),
  metadata: (client, _, metadata) => client.joinOrCreate("arena", { metadata }),
  attributes: (client, _, attributes) => client.findMatch("duel", { attributes }),
  query: (client, _, metadata) => client.list({ metadata }),
}

async function player() {
  const network = new Network({ a: {} })
  const room = await network.join()
  const sent = () => JSON.stringify(network.sockets.map((socket) => socket.sent))
  return { network, room, client: createClient("a"), sent }
}

for (const [way, pass] of Object.entries(WAYS)) {
  test(`collections in ${way} arrive as a view would show them`, async () => {
    const { network, client, room, sent } = await player()
    Promise.resolve(pass(client, room, COLLECTIONS)).catch(() => {})
    await network.advance(100)
    assert.ok(sent().includes(SHOWN), sent())
  })

  test(`a value without a JSON form in ${way} is refused by its name`, async () => {
    const { client, room } = await player()
    for (const loot of [new ArrayBuffer(2), Promise.resolve(), new Map([[{}, 1]])]) {
      await assert.rejects(async () => pass(client, room, { loot }), { name: "TypeError", message: /"loot" cannot be sent/ })
    }
  })
}

test("dates, instances and empty objects are sent as JSON has them", async () => {
  const { room, sent } = await player()
  const data = [new Date(0), new (class { x = 1 })(), {}, Object.create(null)]
  room.send("put", data)
  assert.ok(sent().includes(JSON.stringify(data)))
})

test("a number as a type is its text, in both directions", async () => {
  const { network, room, sent } = await player()
  const heard = []
  room.onMessage(2, (data) => heard.push(data))
  room.send(0, "keys")
  room.request(1, "buy").catch(() => {})
  network.last.receive(3, "RoomMessage", { type: "2", data: "hit" })
  await network.advance(0)
  assert.match(sent(), /"type":"0","data":"keys".*"type":"1","data":"buy"/)
  assert.deepEqual(heard, ["hit"])
  assert.throws(() => room.send({ type: "jump" }), TypeError)
})

test("an unknown option fails the call before it connects", async () => {
  const { network, client } = await player()
  const options = { isPrivate: true }
  const calls = ["joinOrCreate", "create", "join", "watch", "findMatch"].map((call) => client[call]("arena", options))
  calls.push(client.joinNamed("guild", "red", options))
  await Promise.all(calls.map((call) => assert.rejects(call, { name: "TypeError", message: /no option "isPrivate"/ })))
  assert.equal(network.sockets.length, 1)
})
