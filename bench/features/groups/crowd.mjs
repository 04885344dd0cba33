// Requests, live and reliable messages, and acknowledged sends, by the number of players in a room.
import { setTimeout as sleep } from "node:timers/promises"
import { Cluster } from "../support/cluster.mjs"
import { each } from "../support/work.mjs"

const JOIN = { roomType: "hall", counts: true, remembers: true }
/** Longer than the pause between two patches, so that the room looks for changes after each request. */
const SELDOM_MS = 60
const BURST = 100

/** @type {import("../run.mjs").Group} */
export default async function* (binary) {
  // With two nodes, the room is also copied.
  using cluster = await Cluster.start(binary, { backend: "redis", count: 2, rooms: [`hall=${import.meta.dirname}/../rooms/hall.js`] })
  const first = await cluster.player()
  const { roomId } = await first.join(JOIN)
  const owner = Number((await cluster.http(`/room?id=${roomId}`)).room.serverId.slice(1))
  const enter = async () => {
    const player = await cluster.player(owner)
    return { player, ...(await player.join({ ...JOIN, roomId })) }
  }
  const { player: ada } = await enter()
  let [players, sent] = [2, 0]
  /** @param {() => number | undefined} number */
  const burst = (number) => () => {
    for (let count = 0; count < BURST; count++) ada.send("count", null, number())
    return ada.request("count")
  }
  for (const size of [10, 1000]) {
    await each(size - players, 32, enter)
    players = size
    await cluster.rest()
    /** @param {string} feature @param {() => unknown} work */
    const figure = async (feature, work, ms = 400) => ({ feature: `${feature}, among players`, via: "script", size, cost: await cluster.cost(work, ms) })
    yield figure("request", () => ada.request("count"))
    yield figure("request now and then", () => ada.request("count").then(() => sleep(SELDOM_MS)), 1000)
    for (const type of ["live", "reliable"]) {
      yield figure(`${type} message to one`, () => ada.request("toOne", type))
      yield figure(`${type} message to all`, () => ada.request("toAll", type))
    }
    yield figure("save with kept messages", () => ada.request("save"))
    let seat = await enter()
    yield figure("return with kept messages", async () => {
      seat.player.close()
      const player = await cluster.player(owner)
      seat = { player, ...(await player.call("ReconnectRoom", { ...JOIN, sessionToken: seat.sessionToken })) }
    })
    await seat.player.leave()
    yield figure(`${BURST} plain sends`, burst(() => undefined))
    yield figure(`${BURST} acknowledged sends`, burst(() => ++sent))
  }
}
