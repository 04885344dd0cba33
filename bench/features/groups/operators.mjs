// What an operator's searches and `retry --all` cost the servers, beside few and many sleeping rooms.
import { Cluster } from "../support/cluster.mjs"
import { addSleepers, SLEEPERS } from "../support/sleepers.mjs"

/** @type {import("../run.mjs").Group} */
export default async function* (binary) {
  for (const [backend, name] of /** @type {const} */ ([["raft", "Raft"], ["redis", "Redis"]])) {
    using cluster = await Cluster.start(binary, { backend, rooms: [SLEEPERS] })
    const search = (/** @type {string} */ text) => async () => {
      const { rooms } = await cluster.http(`/rooms?limit=51&search=${text}`)
      if (rooms.length !== 1) throw new Error(`${text} finds ${rooms.length} rooms`)
    }
    for (const size of [10, 1000]) {
      await addSleepers(cluster, size)
      await cluster.rest(500)
      const via = `HTTP, ${name}`
      yield { feature: "search a key, among sleeping rooms", via, size, cost: await cluster.cost(search(`profile:player${size - 1}`)) }
      yield { feature: "search a part of a key, among them", via, size, cost: await cluster.cost(search(`er${size - 1}`)) }
      const retry = () => cluster.command("retry", "--all")
      yield { feature: "retry --all, beside them", via: `command, ${name}`, size, cost: await cluster.cost(retry) }
    }
  }
}
