import assert from "node:assert/strict"
import { test } from "node:test"
import { accept, Network, onRequest } from "./network.mjs"

const HANGS = { handshakeMs: Infinity }

/** A server that announces these addresses with each seat. @param {string[]} addresses */
function announcing(...addresses) {
  const respond = (packet, socket) => {
    if (packet[3]?.addresses) socket.receive(3, "$addresses", { addresses })
    accept(packet, socket)
  }
  return { respond }
}

/** A server that redirects to `owner`, and takes the room over if the player cannot reach that. @param {string} owner */
function redirecting(owner) {
  const respond = onRequest((id, { unreachable }, socket) => {
    if (unreachable === owner) accept([0, id], socket)
    else socket.receive(1, id, { redirect: owner })
  })
  return { respond }
}

/** Ends the connection, and returns the URLs that were tried until the player was back, and the time. */
async function lose(network, room, fate = { isDown: true }) {
  const [count, lostAt, socket] = [network.sockets.length, network.now, network.sockets.findLast(({ isClosed }) => !isClosed)]
  network.servers[new URL(socket.url).host] = fate
  socket.onerror({})
  await network.until(() => room.status !== "reconnecting")
  assert.deepEqual([room.status, network.openCount], ["playing", 1])
  return [network.sockets.slice(count).map(({ url }) => url).join(" "), network.now - lostAt]
}

test("one address is enough, and servers that have died are tried last", async () => {
  const network = new Network({ a: announcing("b", "c"), b: announcing("a", "c"), c: announcing("a", "b") })
  const room = await network.join("a")
  assert.deepEqual(await lose(network, room), ["ws://b/", 0])
  await network.advance(3_000)
  assert.deepEqual(await lose(network, room), ["ws://c/", 0])
  await network.advance(3_000)
  network.servers.b = {}
  assert.deepEqual(await lose(network, room), ["ws://a/ ws://b/", 0])
})

test("a learned address gets the scheme and the login, and is never less secure", async () => {
  const network = new Network({ a: announcing("ws://plain", "not valid", "b:3000") })
  const room = await network.join("wss://a/game?token=secret")
  assert.deepEqual(await lose(network, room), ["wss://b:3000/?token=secret", 0])
})

test("learned addresses are limited, and outdated ones do not keep the client from its load balancer for long", async () => {
  const gone = Array.from({ length: 100 }, (_, number) => `gone${number}`)
  const network = new Network({ balancer: announcing(...gone), ...Object.fromEntries(gone.map((host) => [host, HANGS])) })
  const room = await network.join("balancer")
  assert.equal((await lose(network, room, {}))[1], 5 * 250)
})

for (const [fate, server, waitMs] of [["refuses connections", { isDown: true }, 0], ["does not answer", HANGS, 250]]) {
  test(`a server that redirects to one that ${fate} is told so without a backoff`, async () => {
    const network = new Network({ a: announcing("b"), b: redirecting("a") })
    const room = await network.join("a")
    assert.deepEqual(await lose(network, room, server), ["ws://b/ ws://a/", waitMs])
    assert.equal(room.address, "ws://b/")
  })
}

test("after an outage of its own network, the client does not report a live server as unreachable", async () => {
  const network = new Network({ a: announcing("b"), b: { isDown: true } })
  const room = await network.join("a")
  setTimeout(() => Object.assign(network.servers, { a: {}, b: redirecting("a") }), 10)
  await lose(network, room)
  assert.equal(room.address, "ws://a/")
})

test("while no server takes the room over, the client backs off", async () => {
  const stubborn = { respond: onRequest((id, _, socket) => socket.receive(1, id, { redirect: "a" })) }
  const network = new Network({ a: announcing("b"), b: stubborn })
  await network.join("a")
  network.servers.a = { isDown: true }
  network.last.onerror({})
  await network.advance(30_000)
  const requests = network.sockets.flatMap(({ sent }) => sent).length
  assert.ok(requests < 150, `${requests} requests`)
})

test("a refusal by an older server does not blame the request for addresses", async () => {
  const respond = onRequest((id, _, socket) => socket.receive(2, id, "NOT_FOUND", "full; unknown fields: addresses, reasons"))
  await assert.rejects(new Network({ a: { respond } }).join(), { message: "full" })
})

const STATE = ["RoomMessage", { type: "$state", data: { tick: 9 }, whole: true }]
const OLDER = ["RoomMessage", { type: "$state", data: { tick: 7 }, whole: true }]
const RESTORED = ["$restored", { epoch: 2 }]

for (const [when, messages, expected] of [
  ["once for each restore, before the older state", [STATE, RESTORED, OLDER, RESTORED, OLDER, ["$restored", { epoch: 3 }]], [9, 7]],
  ["never for a whole state alone", [STATE, STATE], []],
  ["never for a restore from before the join", [RESTORED, STATE, RESTORED], []],
  ["only for a restore that does not follow a last save", [STATE, ["$saved", {}], RESTORED, OLDER, ["$restored", { epoch: 3 }]], [7]],
]) {
  test(`a rollback is reported ${when}`, async () => {
    const network = new Network({ a: {} })
    const [room, ticks] = [await network.join(), []]
    room.onRollback(() => ticks.push(room.state.tick))
    for (const message of messages) network.last.receive(3, ...message)
    assert.deepEqual(ticks, expected)
  })
}
