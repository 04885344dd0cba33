// Players at three servers whose public addresses are wrong. The arguments are their real ones.
import assert from "node:assert/strict"
import { Client } from "../../src/gateway/web/roomraft.js"

const clients = process.argv.slice(2).map((address) => new Client(address, { timeoutMs: 30_000 }))

/** Makes a call through each server, so that at least two are redirected. */
async function fromEach(call) {
  const rooms = []
  for (const client of clients) rooms.push(await call(client))
  assert.equal(new Set(rooms.map(({ id }) => id)).size, 1)
  return rooms
}

const players = await fromEach((client) => client.joinOrCreate("relay"))
const [{ token, playerId }] = players
// A room has four seats, so none may be held twice.
const host = await clients[0].joinOrCreate("relay", { private: true })
const invited = await fromEach((client) => client.join(host.id))
const resumed = await fromEach((client) => client.reconnect(token))
assert.deepEqual(resumed.map((room) => room.playerId), [playerId, playerId, playerId])
const heard = [invited[1], invited[2], resumed[2]].map((room) => new Promise((resolve) => room.onMessage("wave", resolve)))
for (const room of [host, players[1]]) room.send("wave")
await Promise.all(heard)

const matched = await Promise.all(clients.slice(1).map((client) => client.findMatch("relay")))
assert.equal(matched[0].id, matched[1].id)
await Promise.all([host, players, invited, resumed, matched].flat().map((room) => room.leave()))
