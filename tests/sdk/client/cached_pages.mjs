// Pages in the back/forward cache. Timers go on here, which a browser may allow for a moment.
import assert from "node:assert/strict"
import { afterEach, test } from "node:test"
import { Client } from "../../../src/gateway/web/roomraft.js"
import { Network } from "./network.mjs"

let page
const fire = (name, persisted) => page.dispatchEvent(Object.assign(new Event(name), { persisted }))
const calls = (socket) => socket.sent.filter(([kind]) => kind === 0).map(([, , name]) => name)

function open(servers = { a: {} }) {
  page = new EventTarget()
  return new Network(servers, { addEventListener: page.addEventListener.bind(page) })
}

afterEach(() => fire("pageshow"))

test("a cached page has no connection, and resumes its seat at the same server", async () => {
  const network = open({ a: {}, b: {} })
  const room = await network.join()
  fire("pagehide", true)
  await network.advance(100_000)
  assert.deepEqual([room.status, network.sockets.length, network.openCount], ["reconnecting", 1, 0])
  fire("pageshow", true)
  await network.until(() => room.status === "playing")
  assert.deepEqual([network.last.url, calls(network.last)], ["ws://a/", ["ReconnectRoom"]])
})

test("a search leaves its queue, and goes on with its waiting time", async () => {
  const network = open()
  const search = new Client("a").findMatch("duel")
  await network.advance(1)
  network.last.receive(3, "$waiting", { resume: "waited" })
  fire("pagehide", true)
  await network.advance(100_000)
  assert.deepEqual([network.sockets.length, network.openCount], [1, 0])
  fire("pageshow", true)
  await network.advance(1)
  assert.equal(network.last.sent[0][3].resume, "waited")
  network.last.receive(3, "$match", { roomId: "room", reservation: "held", team: 0 })
  assert.equal((await network.run(search)).status, "playing")
})

test("a join that is under way goes on after Back", async () => {
  const network = open({ a: { handshakeMs: 50 } })
  const joining = new Client("a").join("room")
  await network.advance(1)
  fire("pagehide", true)
  await network.advance(100_000)
  assert.equal(network.openCount, 0)
  fire("pageshow", true)
  assert.equal((await network.run(joining)).status, "playing")
})

test("the page's own handler can still leave", async () => {
  const network = open()
  const room = await network.join()
  page.addEventListener("pagehide", () => room.leave())
  fire("pagehide", true)
  fire("freeze")
  assert.deepEqual([calls(network.last), network.openCount], [["JoinRoom", "LeaveRoom"], 0])
  await network.until(() => room.status === "left")
})

test("a page that is hidden or frozen, or shown again at once, keeps its connection", async () => {
  const network = open()
  const room = await network.join()
  fire("pagehide", true)
  for (const name of ["pageshow", "visibilitychange", "freeze"]) fire(name)
  await network.advance(10_000)
  assert.deepEqual([room.status, network.sockets.length, network.openCount], ["playing", 1, 1])
})
