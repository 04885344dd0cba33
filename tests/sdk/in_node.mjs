// Two players at the server whose address is the argument.
import assert from "node:assert"
import { createRequire } from "node:module"
import { Client } from "../../src/gateway/web/roomraft.js"

// Older versions of Node have no WebSocket of their own; Debian's package node-ws has one.
const WebSocket = globalThis.WebSocket ?? createRequire(import.meta.url)("/usr/share/nodejs/ws")
const client = new Client(process.argv[2], { WebSocket })

const ada = await client.joinOrCreate("relay", { metadata: { table: "green" } })
const ben = await client.join(ada.id)
const heard = new Promise((resolve) => ada.onMessage("wave", resolve))
ben.send("wave", "hello")
assert.deepEqual(await heard, { from: ben.playerId, data: "hello" })
const [room] = await client.list({ roomType: "relay", metadata: { table: "green" } })
assert.deepEqual([room.roomId, room.playerCount], [ada.id, 2])
let onEmpty
const emptied = new Promise((resolve) => (onEmpty = resolve))
const stop = await client.watchRooms({ type: "relay", metadata: { table: "green" } }, (rooms) => rooms.length || onEmpty())
await Promise.all([ada.leave(), ben.leave(), emptied])
stop()
await assert.rejects(client.join("unheard-of"), { name: "RoomraftError", code: "NOT_FOUND", reason: "unknown" })

// Nothing keeps the process alive now: it ends by itself.
