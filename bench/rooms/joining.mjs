// Joins rooms on either side, for a script that is started as `node SCRIPT roomraft|colyseus PLAN FOLDER`.
import { once } from "node:events"
import { createRequire } from "node:module"
import { pathToFileURL } from "node:url"
import { counts } from "./counts.mjs"
import { startHeartbeats } from "./heartbeats.mjs"

/** @typedef {{ id?: string, address: string }} Server */

const [, , side, planJson, folder] = process.argv
export const plan = JSON.parse(planJson)
const { options, roomType = "world", heartbeats } = plan
const require = createRequire(folder + "/")

/** Tells a patch by its first bytes: `$rf` and the kind for roomraft, the code below three flags for Colyseus. */
const isPatch = { roomraft: (data) => data[3] === 1 || data[3] === 5, colyseus: (data) => (data[0] & 31) === 15 }[side]

/** Counts what comes, and drops the patches: decoding them would take more CPU than the servers use. */
class Counting extends require("ws") {
  emit(event, ...values) {
    if (event === "message") {
      const [data, isBinary] = values
      counts.bytes += data.byteLength
      if (isBinary && isPatch(data instanceof ArrayBuffer ? new Uint8Array(data) : data)) {
        counts.states++
        return super.emit("patch")
      }
    }
    return super.emit(event, ...values)
  }
}
globalThis.WebSocket = Counting

/** Speaks the protocol itself and follows no redirects, so a node relays it to a room that runs elsewhere. */
async function joinRoomraft(server, roomId) {
  const socket = new Counting(`ws://${server.address}`)
  await once(socket, "open")
  const room = roomId ? { roomId } : { roomType, options, private: true, preferredServerId: server.id }
  socket.send(JSON.stringify([0, 1, "JoinRoom", { ...room, compactState: true, listShifts: true, motion: true, counts: true }]))
  const answer = await new Promise((resolve, reject) => {
    socket.on("close", (code) => reject(new Error(`closed with ${code}`)))
    socket.on("message", (data, isBinary) => {
      const [kind, id, value] = isBinary ? [] : JSON.parse(data)
      if (id === 1) (kind === 1 ? resolve : reject)(value)
    })
  })
  if (!answer.roomId) throw new Error(JSON.stringify(answer))
  let sentCount = 0
  if (heartbeats) startHeartbeats(socket, () => sentCount)
  return {
    roomId: answer.roomId,
    send(type, data) {
      sentCount++
      socket.send(JSON.stringify([3, "RoomMessage", { type, data }].concat("handled" in answer ? sentCount : [])))
    },
  }
}

async function joinColyseus(server, roomId) {
  const { Client } = await import(pathToFileURL(require.resolve("@colyseus/sdk")))
  const client = new Client(`ws://${server.address}`)
  return roomId ? client.joinById(roomId) : client.create("world", options)
}

/** @type {(server: Server, roomId?: string) => Promise<{ roomId: string, send: (type: string, data: object) => void }>} */
export const join = { roomraft: joinRoomraft, colyseus: joinColyseus }[side]
