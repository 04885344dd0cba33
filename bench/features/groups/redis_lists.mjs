// Lists of 20 open rooms on Redis, beside few and many full ones.
import { setTimeout as sleep } from "node:timers/promises"
import { Cluster } from "../support/cluster.mjs"
import { cpuTime, each, median } from "../support/work.mjs"

const OPEN = 20
const SETTLE_MS = 5000
const via = "WebSocket, Redis"

/** @type {import("../run.mjs").Group} */
export default async function* (binary) {
  // The rooms' first snapshots would count as a list's cost.
  const flags = ["--snapshot-interval-ms", "600000"]
  using cluster = await Cluster.start(binary, { backend: "redis", rooms: ["table=relay,max_players=1,auto_dispose=false"], flags })
  const ada = await cluster.player()
  const withSpace = { roomType: "table", hasSpace: true }
  const onMap = (/** @type {string} */ map) => ({ ...withSpace, metadata: { map } })
  await each(OPEN, 4, () => cluster.http("/roomraft/create", { roomType: "table", metadata: { map: "ice" } }))
  const list = (/** @type {object} */ query) => async () => {
    const { rooms } = await ada.call("ListRooms", query)
    if (rooms.length !== OPEN) throw new Error(`${rooms.length} rooms are listed`)
  }
  let full = 0
  const fill = () => cluster.http("/roomraft/reserve", { roomType: "table", metadata: { map: "sand" }, players: [`p${full++}`], holdMs: 600_000 })
  for (const size of [200, 4000]) {
    await each(size - full, 16, fill)
    // New rooms write their details after some seconds, which would count as the cost at rest.
    await sleep(SETTLE_MS)
    await cluster.rest(3000)
    yield { feature: "list 20 open rooms, beside full ones", via, size, cost: await cluster.cost(list({ ...withSpace, notLocked: true })) }
    yield { feature: "list them by space and an attribute", via, size, cost: await cluster.cost(list(onMap("ice"))) }
    const watchers = [await cluster.player(), await cluster.player()]
    await Promise.all(["ice", "sand"].map((map, index) => watchers[index].call("WatchRooms", onMap(map))))
    yield { feature: "update two live lists of them", via: "Redis's CPU", size, cost: await updateCost(cluster) }
    for (const watcher of watchers) watcher.close()
  }
}

/** Redis's CPU time from one read of the live lists to the next. The node's would be that of its idle rooms.
 * @param {Cluster} cluster */
async function updateCost(cluster) {
  const reads = () => cluster.metric("roomraft_gateway_list_reads_total")
  const costs = []
  while (costs.length < 16) {
    const before = await reads()
    const { ms } = await cpuTime([Number(cluster.redis?.pid)], () => sleep(500))
    costs.push(ms / Math.max((await reads()) - before, 1))
  }
  return median(costs)
}
