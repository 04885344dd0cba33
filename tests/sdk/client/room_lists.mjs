import assert from "node:assert/strict"
import { test } from "node:test"
import { Client } from "../../../src/gateway/web/roomraft.js"
import { Network, onRequest } from "./network.mjs"

const room = (roomId, playerCount = 1) => ({ roomId, playerCount })
const lists = (...rooms) => ({
  respond: onRequest((id, _, socket) => {
    socket.receive(1, id, {})
    socket.receive(3, "$rooms", { whole: true, rooms })
  }),
})
const refuses = { respond: onRequest((id, _, socket) => socket.receive(2, id, "NOT_FOUND", "no such type")) }

async function watch(network) {
  const seen = []
  const stop = await network.run(new Client(Object.keys(network.servers)).watchRooms({ type: "arena" }, (rooms) => seen.push(rooms)))
  return { seen, stop }
}

test("changes are applied to the list", async () => {
  const network = new Network({ a: lists(room("x"), room("y"), room("z")) })
  const { seen } = await watch(network)
  network.last.receive(3, "$rooms", { rooms: [room("new"), room("x", 2)], removed: ["y"] })
  assert.deepEqual(seen, [[room("x"), room("y"), room("z")], [room("x", 2), room("z"), room("new")]])
})

test("rooms are inserted at their positions", async () => {
  const network = new Network({ a: lists(room("b"), room("x"), room("c"), room("e")) })
  const { seen } = await watch(network)
  network.last.receive(3, "$rooms", { rooms: [room("a"), room("c", 2), room("d")], removed: ["x"], positions: [0, 2, 3] })
  assert.deepEqual(seen[1], [room("a"), room("b"), room("c", 2), room("d"), room("e")])
})

test("a stale list is watched through another server", async () => {
  const network = new Network({ a: lists(room("old")), b: lists(room("new")) })
  const { seen } = await watch(network)
  network.last.receive(3, "$rooms", { stale: true })
  await network.until(() => seen.length === 2)
  assert.deepEqual([seen[1], network.openCount], [[room("new")], 1])
})

test("only the first request can fail for good", async () => {
  await assert.rejects(watch(new Network({ a: refuses })), { code: "NOT_FOUND" })
  const network = new Network({ a: lists(room("before")) })
  const { seen } = await watch(network)
  network.servers.a = refuses
  network.last.onclose({ code: 1012 })
  await network.advance(120_000)
  assert.ok(network.sockets.length < 150, "it backs off")
  network.servers.a = lists(room("after"))
  await network.until(() => seen.length === 2)
})

test("stopping closes the connection, also during an outage", async () => {
  for (const outageMs of [undefined, 0, 5_000]) {
    const network = new Network({ a: lists() })
    const { stop } = await watch(network)
    if (outageMs !== undefined) {
      network.servers.a = { isDown: true }
      network.last.onclose({ code: 1006 })
      await network.advance(outageMs)
    }
    stop()
    const count = network.sockets.length
    await network.advance(30_000)
    assert.deepEqual([network.openCount, network.sockets.length], [0, count])
  }
})
