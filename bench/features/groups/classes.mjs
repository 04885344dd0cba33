// What classes in a script's state cost beside plain data, by the number of heroes.
import { Cluster } from "../support/cluster.mjs"
import { until } from "../support/work.mjs"

const HEROES = `${import.meta.dirname}/../rooms/heroes.js`

/** @type {import("../run.mjs").Group} */
export default async function* (binary) {
  using cluster = await Cluster.start(binary, { rooms: [`town=${HEROES}`, `nap=${HEROES},sleep_after_ms=1`] })
  await cluster.rest()
  for (const [index, via] of ["plain data", "classes"].entries()) {
    for (const size of [50, 5000]) {
      const roomKey = `${index}-${size}`
      const nap = `nap:${roomKey}`
      for (const room of [`town:${roomKey}`, nap]) await cluster.ask(room, via, size)
      const ada = await cluster.player()
      await ada.join({ roomType: "town", roomKey })
      const wake = async () => {
        await cluster.ask(nap, "count", 0)
        await until("the room's sleep", async () => (await cluster.http(`/room?id=${nap}`)).room.isAsleep)
      }
      yield { feature: "save heroes", via, size, cost: await cluster.cost(() => ada.request("save")) }
      yield { feature: "show heroes", via, size, cost: await cluster.cost(() => ada.request("show", true)) }
      await ada.leave()
      yield { feature: "wake, change and sleep, with heroes", via, size, cost: await cluster.cost(wake) }
    }
  }
}
