// Queues, crowds and large states on Redis. The costs include Redis's.
import { Cluster } from "../support/cluster.mjs"
import { each } from "../support/work.mjs"
import { besideQueue, withState } from "./server.mjs"

/** @typedef {import("../run.mjs").Figure} Figure */

/** @type {import("../run.mjs").Group} */
export default async function* (binary) {
  for (const figures of [besideQueue(binary, "redis"), inCrowd(binary), withState(binary, "redis")]) {
    for await (const figure of figures) yield { ...figure, via: figure.via ? `${figure.via}, Redis` : "Redis" }
  }
}

/** @param {string} binary @returns {AsyncIterable<Figure>} */
async function* inCrowd(binary) {
  const board = `board=${import.meta.dirname}/../rooms/board.js,max_players=2000,reconnect_grace_ms=60000`
  using cluster = await Cluster.start(binary, { backend: "redis", rooms: [board] })
  const via = "WebSocket"
  for (const size of [10, 1000]) {
    const room = { roomType: "board", roomKey: `of${size}` }
    await each(size, 8, async () => (await cluster.player()).join(room))
    yield { feature: "an idle crowd, a second", via: "", size, cost: await cluster.rest() }
    let ada = await cluster.player()
    yield { feature: "join and leave, in a crowd", via, size, cost: await cluster.cost(() => ada.join(room).then(() => ada.leave())) }
    const { sessionToken } = await ada.join(room)
    const reconnect = async () => {
      ada.close()
      ada = await cluster.player()
      await ada.call("ReconnectRoom", { sessionToken, compactState: true })
    }
    yield { feature: "drop and reconnect, in a crowd", via, size, cost: await cluster.cost(reconnect) }
  }
}
