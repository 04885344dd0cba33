// Players of the tables: `node moves.mjs roomraft|colyseus PLAN FOLDER`. In each room, one of them moves every second.
import { setTimeout as sleep } from "node:timers/promises"
import { serveCounts } from "./counts.mjs"
import { everySecond } from "./heartbeats.mjs"
import { join, plan } from "./joining.mjs"

const { servers, rooms, seats, save } = plan
const ROOM_EVERY_MS = 23

/** @param {number} number */
async function fill(number) {
  await sleep(number * ROOM_EVERY_MS)
  const players = []
  while (players.length < seats) players.push(await join(servers[number % servers.length], players[0]?.roomId))
  let moves = 0
  everySecond(() => players[moves++ % seats].send("play", { save }))
}

await Promise.all(Array.from({ length: rooms }, (_, number) => fill(number)))
serveCounts()
