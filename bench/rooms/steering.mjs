// Players of the world: `node steering.mjs roomraft|colyseus PLAN FOLDER`, with the plan in JSON. For each line on standard
// input it prints how many states have come since the last one, and how many bytes.
import { once } from "node:events"
import { createRequire } from "node:module"
import { setTimeout as sleep } from "node:timers/promises"
import { pathToFileURL } from "node:url"
import { counts, serveCounts } from "./counts.mjs"

const [, , side, plan, folder] = process.argv
const { servers, rooms, seats, relayed, options } = JSON.parse(plan)
const require = createRequire(folder + "/")
const STEER_MS = 500

/** Tells a patch by its first bytes: `$rf` and the kind for roomraft, the code below three flags for Colyseus. */
const isPatch = { roomraft: (data) => data[3] === 1, colyseus: (data) => (data[0] & 31) === 15 }[side]

/** Counts what comes, and drops the patches: decoding them would take more CPU than the servers use. */
class Counting extends require("ws") {
  emit(event, ...values) {
    if (event === "message") {
      const [data, isBinary] = values
      counts.bytes += data.byteLength
      if (isBinary && isPatch(data instanceof ArrayBuffer ? new Uint8Array(data) : data)) return Boolean(++counts.states)
    }
    return super.emit(event, ...values)
  }
}
globalThis.WebSocket = Counting

/** Speaks the protocol itself and follows no redirects, so a node relays it to a room that runs elsewhere. */
async function joinRoomraft(server, roomId) {
  const socket = new Counting(`ws://${server.address}`)
  await once(socket, "open")
  const room = roomId ? { roomId } : { roomType: "world", options, private: true, preferredServerId: server.id }
  socket.send(JSON.stringify([0, 1, "JoinRoom", { ...room, compactState: true }]))
  const answer = await new Promise((resolve, reject) => {
    socket.on("close", (code) => reject(new Error(`closed with ${code}`)))
    socket.on("message", (data, isBinary) => {
      const [kind, id, value] = isBinary ? [] : JSON.parse(data)
      if (id === 1) (kind === 1 ? resolve : reject)(value)
    })
  })
  if (!answer.roomId) throw new Error(JSON.stringify(answer))
  return { roomId: answer.roomId, send: (type, data) => socket.send(JSON.stringify([3, "RoomMessage", { type, data }])) }
}

async function joinColyseus(server, roomId) {
  const { Client } = await import(pathToFileURL(require.resolve("@colyseus/sdk")))
  const client = new Client(`ws://${server.address}`)
  return roomId ? client.joinById(roomId) : client.create("world", options)
}

function steer(room, angle) {
  const turn = () => {
    angle += STEER_MS / 1000
    room.send("steer", { dx: Math.cos(angle), dy: Math.sin(angle) })
  }
  // Real players do not steer at the same moment.
  setTimeout(() => setInterval(turn, STEER_MS), Math.random() * STEER_MS)
}

const join = { roomraft: joinRoomraft, colyseus: joinColyseus }[side]

async function fill(number) {
  // Spreads the rooms' ticks over time.
  await sleep(number * 37)
  let roomId
  for (let seat = 0; seat < seats; seat++) {
    // The first player creates the room on its own server. The relayed ones take the other two in turn.
    const away = seat < seats - relayed ? 0 : 1 + (seat % 2)
    const room = await join(servers[(number + away) % servers.length], roomId)
    roomId = room.roomId
    if (!options.still) steer(room, seat)
  }
}

await Promise.all(Array.from({ length: rooms }, (_, number) => fill(number)))
serveCounts()
