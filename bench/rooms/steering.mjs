// Players of the world: `node steering.mjs roomraft|colyseus PLAN FOLDER`, with the plan in JSON. For each line on standard
// input it prints how many states have come since the last one, and how many bytes.
import { setTimeout as sleep } from "node:timers/promises"
import { serveCounts } from "./counts.mjs"
import { join, plan } from "./joining.mjs"

const { servers, rooms, seats, relayed, options } = plan
const STEER_MS = 500

function steer(room, angle) {
  const turn = () => {
    angle += STEER_MS / 1000
    room.send("steer", { dx: Math.cos(angle), dy: Math.sin(angle) })
  }
  // Real players do not steer at the same moment.
  setTimeout(() => setInterval(turn, STEER_MS), Math.random() * STEER_MS)
}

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
