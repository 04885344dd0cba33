// What rooms in which nothing happens cost Redis.
import { setTimeout as sleep } from "node:timers/promises"
import { Cluster } from "../support/cluster.mjs"
import { cpuTime, each } from "../support/work.mjs"

/** A server lists its rooms after a pause of this time for each, so a shorter measurement could miss that. */
const PAUSE_PER_ROOM_MS = 15

/** @type {import("../run.mjs").Group} */
export default async function* (binary) {
  const flags = ["--snapshot-interval-ms", "1000"]
  using cluster = await Cluster.start(binary, { backend: "redis", rooms: ["table=relay,auto_dispose=false"], flags })
  let made = 0
  for (const size of [10, 1000]) {
    await each(size - made, 16, () => cluster.http("/roomraft/create", { roomType: "table" }))
    made = size
    // Until each has had its first snapshot.
    await sleep(2000)
    const { ms, wallMs } = await cpuTime([Number(cluster.redis?.pid)], () => sleep(Math.max(size * PAUSE_PER_ROOM_MS, 3000)))
    yield { feature: "idle rooms, a second", via: "Redis's CPU", size, cost: (ms / wallMs) * 1000 }
  }
}
