// Two players at the server whose address is the argument.
import assert from "node:assert"
import { mock } from "node:test"
import { Client } from "../../src/gateway/web/roomraft.js"

process.on("warning", assert.fail)
const client = new Client(process.argv[2])

const ada = await client.joinOrCreate("relay", { metadata: { table: "green" } })
const ben = await client.join(ada.id)
const heard = new Promise((resolve) => ada.onMessage("wave", resolve))
ben.send("wave", "hello")
assert.deepEqual(await heard, { from: ben.playerId, data: "hello" })
const [room] = await client.list({ roomType: "relay", metadata: { table: "green" } })
assert.deepEqual([room.roomId, room.playerCount], [ada.id, 2])
const { promise: emptied, resolve: onEmpty } = Promise.withResolvers()
const stop = await client.watchRooms({ type: "relay", metadata: { table: "green" } }, (rooms) => rooms.length || onEmpty())
await Promise.all([ada.leave(), ben.leave(), emptied])
stop()
await assert.rejects(client.join("unheard-of"), { name: "RoomraftError", code: "NOT_FOUND", reason: "unknown" })

// Node has `sessionStorage` and `localStorage`, but is no page, so it keeps no seats.
const named = await Promise.all([client, client].map((each) => each.joinOrCreate("relay", { seatName: "ada" })))
assert.notEqual(named[0].playerId, named[1].playerId)
const warn = mock.method(console, "warn", () => {})
named.push(await new Client(process.argv[2], { keepSeat: true }).joinOrCreate("relay", { seatName: "ada" }))
assert.deepEqual(warn.mock.calls.map((call) => call.arguments), [["roomraft: keepSeat needs a page with localStorage"]])
assert.equal(sessionStorage.length, 0)
await Promise.all(named.map((each) => each.leave()))

// Nothing keeps the process alive now: it ends by itself.
