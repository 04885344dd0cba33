import assert from "node:assert/strict"
import { test } from "node:test"
import { Client } from "../../../src/gateway/web/roomraft.js"
import { Network, onRequest } from "./network.mjs"

const MINUTE = 60_000

/** From now on, timers with a delay run once a minute, as in Chrome's hidden tabs. Events are not delayed. */
function hide(network) {
  globalThis.document.hidden = true
  network.dueAt = ({ at, isEvent }) => (isEvent ? at : Math.ceil(at / MINUTE) * MINUTE)
}

/** A player on a page that is hidden after the join. */
async function hiddenPlayer() {
  const network = new Network({ a: {} }, { document: {} })
  const room = await network.join()
  hide(network)
  return { network, room, socket: network.last }
}

for (const [timeoutMs, endsAt] of [[10_000, MINUTE], [MINUTE, MINUTE], [150_000, 3 * MINUTE]]) {
  test(`a request with a timeout of ${timeoutMs} ms ends at the first timer after that`, async () => {
    const { network, room } = await hiddenPlayer()
    await assert.rejects(network.run(room.request("buy", null, { timeoutMs })), { code: "TIMEOUT" })
    assert.deepEqual([network.now, network.sockets.length], [endsAt, 1])
  })
}

test("so does a join", async () => {
  const network = new Network({ a: { respond: onRequest(() => {}) } }, { document: {} })
  hide(network)
  await assert.rejects(network.join(), { code: "TIMEOUT" })
  assert.deepEqual([network.now, network.openCount], [MINUTE, 0])
})

test("a silent server is noticed at the first timer after the heartbeat", async () => {
  const { network, room } = await hiddenPlayer()
  network.servers.a.respond = () => {}
  await network.until(() => room.status === "reconnecting")
  assert.equal(network.now, 2 * MINUTE)
})

test("an upload whose progress was reported just before the timer keeps its connection", async () => {
  const { network, room, socket } = await hiddenPlayer()
  network.servers.a.respond = () => {}
  await network.advance(MINUTE)
  network.now += MINUTE - 500
  socket.receive(3, "$busy", { receiving: true })
  await network.advance(500)
  assert.deepEqual([network.now, room.status], [2 * MINUTE, "playing"])
})

for (const [pause, document, pauseMs] of [
  ["a visible page that is blocked", { hidden: false }, 30_000],
  ["an app in the background", undefined, 30_000],
  ["a suspended machine with a hidden page", { hidden: true }, 3 * MINUTE],
]) {
  test(`${pause} does not use a timeout up`, async () => {
    const network = new Network({ a: { handshakeMs: pauseMs + 1 } }, { document })
    network.dueAt = ({ at }) => Math.max(at, pauseMs)
    await network.run(new Client("a").join("room"))
    assert.equal(network.sockets.length, 1)
  })
}

test("a hidden page that is cut off for two minutes gets its seat back", async () => {
  const { network, room, socket } = await hiddenPlayer()
  network.servers.a.isDown = true
  socket.onerror({})
  await network.advance(2 * MINUTE)
  network.servers.a.isDown = false
  await network.until(() => room.status !== "reconnecting")
  assert.equal(room.status, "playing")
})

test("a hidden page gives up within four minutes", async () => {
  const network = new Network({ a: {} }, { document: { hidden: true } })
  const room = await network.join()
  network.servers.a.isDown = true
  network.last.onerror({})
  await network.until(() => room.status === "left")
  assert.ok(network.now <= 4 * MINUTE)
})
