// The main features of one Raft node: beside few and many rooms or waiting players, and with a small and a large state.
import { Cluster } from "../support/cluster.mjs"
import { cpuTime, each, until } from "../support/work.mjs"

/** @typedef {import("../run.mjs").Figure} Figure */

const BOARD = `${import.meta.dirname}/../rooms/board.js`

/** @type {import("../run.mjs").Group} */
export default async function* (binary) {
  yield* besideRooms(binary)
  yield* besideQueue(binary)
  yield* withState(binary)
}

/** @param {string} binary @returns {AsyncIterable<Figure>} */
async function* besideRooms(binary) {
  using cluster = await Cluster.start(binary, { rooms: ["table=relay,auto_dispose=false"] })
  const ada = await cluster.player()
  let made = 0
  const create = () => cluster.http("/roomraft/create", { roomType: "table", metadata: { map: `map${made % 10}`, name: `room ${made++}` } })
  const list = (/** @type {object} */ query) => () => ada.call("ListRooms", { roomType: "table", ...query })
  const visit = () => ada.join({ roomType: "table", metadata: { map: "map3" } }).then(() => ada.leave())
  for (const size of [100, 3000]) {
    await each(size - made - 64, 32, create)
    const { ms } = await cpuTime(cluster.pids, () => each(64, 32, create))
    yield { feature: "create a room, among rooms", via: "HTTP", size, cost: ms / 64 }
    yield { feature: "idle rooms, a second", via: "", size, cost: await cluster.rest() }
    yield { feature: "join and leave, among rooms", via: "WebSocket", size, cost: await cluster.cost(visit) }
    yield { feature: "list the first 20 rooms", via: "WebSocket", size, cost: await cluster.cost(list({ limit: 20 })) }
    const byName = list({ metadata: { name: "room 7" } })
    yield { feature: "list one room by an attribute", via: "WebSocket", size, cost: await cluster.cost(byName) }
    for (const path of ["/status", "/metrics"]) {
      yield { feature: `${path}, among rooms`, via: "HTTP", size, cost: await cluster.cost(() => cluster.http(path)) }
    }
  }
}

/** @param {string} binary @param {"redis"} [backend] @returns {AsyncIterable<Figure>} */
export async function* besideQueue(binary, backend) {
  using cluster = await Cluster.start(binary, { backend, rooms: ["duel=sync,match_size=2"] })
  const pair = [await cluster.player(), await cluster.player()]
  let waiting = 0
  for (const size of [10, 1000]) {
    await each(size - waiting, 32, async () => (await cluster.player()).call("FindMatch", { queue: "duel", attributes: { code: waiting++ } }))
    yield { feature: "players in a queue, a second", via: "", size, cost: await cluster.rest() }
    const duel = async (/** @type {number} */ turn) => {
      await Promise.all(pair.map((player) => findMatch(player, `duel ${size} ${turn}`)))
      await Promise.all(pair.map((player) => player.leave()))
    }
    yield { feature: "a duel's search, join and leave, beside them", via: "WebSocket", size, cost: await cluster.cost(duel, 1000) }
  }
}

/** @param {import("../support/player.mjs").Player} player @param {string} code */
async function findMatch(player, code) {
  const match = new Promise((resolve) => (player.onPacket = ([, name, body]) => name === "$match" && resolve(body)))
  await player.call("FindMatch", { queue: "duel", attributes: { code } })
  const { roomId, reservation } = await match
  await player.join({ roomId, reservation })
}

/** @param {string} binary @param {"redis"} [backend] @returns {AsyncIterable<Figure>} */
export async function* withState(binary, backend) {
  using cluster = await Cluster.start(binary, { backend, rooms: [`board=${BOARD}`, `nap=${BOARD},sleep_after_ms=1`] })
  for (const size of [100, 10_000]) {
    const [board, nap] = [`board:of${size}`, `nap:of${size}`]
    for (const room of [board, nap]) await cluster.ask(room, "fill", size)
    const ada = await cluster.player()
    await ada.join({ roomType: "board", roomKey: `of${size}` })
    // The first requests after the rows were added cost several times as much.
    await ada.request("save")
    await each(100, 1, () => ada.request("count"))
    await cluster.rest()
    const wake = async () => {
      await cluster.ask(nap, "count")
      await until("the room's sleep", async () => (await cluster.http(`/room?id=${nap}`)).room.isAsleep)
    }
    yield { feature: "request, with unseen rows", via: "script", size, cost: await cluster.cost(() => ada.request("count")) }
    yield { feature: "request, with unseen rows", via: "HTTP", size, cost: await cluster.cost(() => cluster.ask(board, "count")) }
    yield { feature: "request that saves them", via: "script", size, cost: await cluster.cost(() => ada.request("save")) }
    yield { feature: "wake, change and sleep, with rows", via: "HTTP", size, cost: await cluster.cost(wake) }
    await ada.leave()
  }
}
