// What `move-to-redis` costs for each room, among few and many.
import { readFileSync } from "node:fs"
import { Cluster } from "../support/cluster.mjs"
import { addSleepers, SLEEPERS } from "../support/sleepers.mjs"
import { cpuTime } from "../support/work.mjs"

const MS_PER_TICK = 10

/** @type {import("../run.mjs").Group} */
export default async function* (binary) {
  for (const size of [10, 1000]) {
    using from = await Cluster.start(binary, { rooms: [SLEEPERS] })
    using to = await Cluster.start(binary, { backend: "redis", rooms: [SLEEPERS] })
    await addSleepers(from, size)
    await from.command("drain")
    const before = timeOfEndedChildren()
    const { ms } = await cpuTime([...from.pids, ...to.pids], () => from.command("move-to-redis", "--redis-url", String(to.redis?.url)))
    const all = ms + timeOfEndedChildren() - before
    if ((await to.metric("roomraft_sleeping_rooms")) !== size) throw new Error("not all rooms have arrived")
    yield { feature: "move-to-redis, for each room", via: "command", size, cost: all / size }
  }
}

/** The CPU time of the commands that this process has waited for, in ms. */
function timeOfEndedChildren() {
  const [user, system] = readFileSync("/proc/self/stat", "utf8").split(") ")[1].split(" ").slice(13).map(Number)
  return (user + system) * MS_PER_TICK
}
