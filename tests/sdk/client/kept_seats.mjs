import assert from "node:assert/strict"
import { test } from "node:test"
import { Network, onRequest, Storage } from "./network.mjs"

let loads = 0

/** A browser tab at a server that gives each join a new player. */
class Tab {
  localStorage = new Storage()
  /** The Web Locks of the pages that live. */
  locks = new Set()
  /** The players whose seats the server has. */
  seated = new Set()
  roomId = "room"
  #players = 0
  #listeners = []

  constructor() {
    const request = (name, hold) => (this.locks.add(name), hold())
    const navigator = { locks: { request, query: async () => ({ held: Array.from(this.locks, (name) => ({ name })) }) } }
    const globals = { sessionStorage: new Storage(), localStorage: this.localStorage, navigator }
    const addEventListener = (name, listener) => this.#listeners.push({ name, listener })
    this.server = { respond: onRequest((id, input, socket) => this.#respond(id, input, socket)) }
    this.network = new Network({ a: this.server, b: this.server }, { ...globals, addEventListener })
  }

  /** Loads the page anew: in the same tab, or in another after this one is `closed`, has `crashed` or stays `open`. */
  async load(former = "reloaded") {
    if (["reloaded", "closed"].includes(former)) this.fire("pagehide")
    if (former !== "open") this.locks.clear()
    if (former !== "reloaded") Object.defineProperty(globalThis, "sessionStorage", { value: new Storage() })
    this.network.nextPage()
    this.#listeners = []
    this.module = await import(`../../../src/gateway/web/roomraft.js?load=${++loads}`)
    return this
  }

  fire(event) {
    for (const { name, listener } of this.#listeners) if (name === event) listener({})
  }

  /** @param {(client: any) => Promise<any>} call */
  enter(call = (client) => client.joinOrCreate("arena"), address = "a", options = { keepSeat: true }) {
    return this.network.run(call(new this.module.Client(address, options)))
  }

  async player(...parts) {
    return (await this.enter(...parts)).playerId
  }

  #respond(id, { queue, sessionToken, token }, socket) {
    if (token) return socket.receive(1, id, { success: true })
    if (socket.sent.some((packet) => packet[1] === id && packet[2].startsWith("Leave"))) return socket.receive(1, id, {})
    if (queue) {
      socket.receive(1, id, {})
      return socket.receive(3, "$match", { roomId: "room", reservation: "held", team: 1 })
    }
    if (sessionToken && !this.seated.has(sessionToken)) return socket.receive(2, id, "NOT_FOUND", "the session is over")
    const playerId = sessionToken ?? `p${++this.#players}`
    this.seated.add(playerId)
    socket.receive(1, id, { roomId: this.roomId, playerId, sessionToken: playerId })
  }
}

test("the same call gets its seat back after each reload, whatever data it sends", async () => {
  const tab = new Tab()
  for (const name of ["ada", "ben", "cyd"]) {
    await tab.load()
    assert.equal(await tab.player((client) => client.joinOrCreate("arena", { playerData: name, options: name })), "p1")
  }
})

test("another type, filter or cluster, or a client without the option, gets a new seat", async () => {
  const tab = await new Tab().load()
  await tab.enter()
  await tab.load()
  assert.equal(await tab.player((client) => client.joinOrCreate("lobby")), "p2")
  assert.equal(await tab.player((client) => client.joinOrCreate("arena", { metadata: { map: 1 } })), "p3")
  assert.equal(await tab.player(undefined, "b"), "p4")
  assert.equal(await tab.player(undefined, "a", { keepSeat: false }), "p5")
  assert.equal(await tab.player(), "p1")
})

test("a join by the room's id resumes a seat that another call has taken", async () => {
  const tab = await new Tab().load()
  await tab.enter((client) => client.joinOrCreate("arena", { private: true }))
  await tab.load()
  assert.equal(await tab.player((client) => client.join("room")), "p1")
})

test("two players of one page keep their own seats", async () => {
  const tab = new Tab()
  for (let load = 0; load < 2; load++) {
    await tab.load()
    const both = (client) => Promise.all([client.joinOrCreate("arena"), client.joinOrCreate("arena")])
    assert.deepEqual((await tab.enter(both)).map((room) => room.playerId), ["p1", "p2"])
  }
})

test("a seat that was left, or that the server has given up, is replaced", async () => {
  const tab = await new Tab().load()
  await tab.network.run((await tab.enter()).leave())
  await tab.load()
  assert.equal(await tab.player(), "p2")
  tab.seated.clear()
  await tab.load()
  assert.equal(await tab.player(), "p3")
})

test("a seat outlasts an outage that the client has given up on, and a reload during it", async () => {
  const tab = await new Tab().load()
  const room = await tab.enter()
  tab.server.isDown = true
  tab.network.last.onerror({})
  await tab.network.until(() => room.status === "left")
  await tab.load()
  await assert.rejects(tab.enter(), { code: "CONNECTION_CLOSED" })
  tab.server.isDown = false
  await tab.load()
  assert.equal(await tab.player(), "p1")
})

for (const [name, call] of Object.entries({
  joinOrCreate: (client, options) => client.joinOrCreate("arena", { private: true, ...options }),
  join: (client, options) => client.join("room", options),
  joinNamed: (client, options) => client.joinNamed("guild", "red", options),
  findMatch: (client, options) => client.findMatch("duel", options),
})) {
  test(`${name} with newSeat leaves the kept seat first, and its own is kept`, async () => {
    const tab = await new Tab().load()
    await tab.enter(call)
    await tab.load()
    const earlier = tab.network.sockets.length
    assert.equal(await tab.player((client) => call(client, { newSeat: true })), "p2")
    const sent = tab.network.sockets.slice(earlier).flatMap((socket) => socket.sent).filter(([kind]) => kind === 0)
    assert.deepEqual(sent.slice(0, 2).map((packet) => packet[2]), ["ReconnectRoom", "LeaveRoom"])
    assert.deepEqual(sent[2][3].formerRooms, name === "findMatch" ? ["room"] : undefined)
    assert.doesNotMatch(JSON.stringify(sent), /newSeat/)
    await tab.load()
    assert.equal(await tab.player(call), "p2")
  })
}

test("newSeat spares the seats of other calls, and those that the page is in", async () => {
  const tab = await new Tab().load()
  await tab.enter()
  await tab.load()
  const create = (client) => client.joinOrCreate("arena", { private: true, newSeat: true })
  const rooms = [await tab.enter(create), await tab.enter(create)]
  assert.deepEqual(rooms.map(({ playerId, status }) => `${playerId} ${status}`), ["p2 playing", "p3 playing"])
  assert.equal(await tab.player(), "p1")
})

test("newSeat joins although the kept seat is gone or its room does not answer", async () => {
  const tab = await new Tab().load()
  const create = (client) => client.joinOrCreate("arena", { newSeat: true })
  await tab.enter(create)
  tab.seated.clear()
  await tab.load()
  assert.equal(await tab.player(create), "p2")
  await tab.load()
  const { respond } = tab.server
  tab.server.respond = (packet, socket) => packet[2] === "ReconnectRoom" || respond(packet, socket)
  assert.equal(await tab.player(create), "p3")
})

test("of a double click for the next match, the second call gets it", async () => {
  const tab = await new Tab().load()
  await tab.enter((client) => client.findMatch("duel"))
  await tab.load()
  const twice = (client) => Promise.allSettled([1, 2].map(() => client.findMatch("duel", { newSeat: true })))
  const [first, second] = await tab.enter(twice, "a", { keepSeat: true, singleSearch: true })
  assert.deepEqual([first.reason?.reason, second.value?.playerId], ["replaced", "p2"])
})

test("a match is resumed with its team, unless the search is aborted", async () => {
  const tab = new Tab()
  for (let load = 0; load < 2; load++) {
    await tab.load()
    const { playerId, team } = await tab.enter((client) => client.findMatch("duel"))
    assert.deepEqual([playerId, team], ["p1", 1])
  }
  await tab.load()
  await assert.rejects(tab.enter((client) => client.findMatch("duel", { signal: AbortSignal.abort() })), { name: "AbortError" })
})

test("without localStorage it warns once, and joins", async () => {
  const tab = await new Tab().load()
  delete globalThis.localStorage
  assert.deepEqual([await tab.player(), await tab.player()], ["p1", "p2"])
  assert.deepEqual(tab.network.warnings, ["roomraft: keepSeat needs a page with localStorage"])
})

test("a signal ends a join that resumes a seat, and not a room that has been joined", async () => {
  const [tab, leaving] = [await new Tab().load(), new AbortController()]
  const join = (client) => client.joinOrCreate("arena", { signal: leaving.signal })
  const room = await tab.enter(join)
  leaving.abort("back")
  assert.equal(room.status, "playing")
  await tab.load()
  const late = new AbortController()
  setTimeout(() => late.abort("back"))
  await assert.rejects(tab.enter((client) => client.joinOrCreate("arena", { signal: late.signal })), (reason) => reason === "back")
  assert.deepEqual([...tab.network.last.sent.at(-1).slice(2), tab.network.last.isClosed], ["LeaveRoom", { cancels: true }, true])
  assert.equal(await tab.player(), "p1")
})

test("a call that is aborted at once, as in StrictMode, leaves the seat for the next", async () => {
  const tab = await new Tab().load()
  await tab.enter()
  await tab.load()
  const twice = (client) => {
    const [first, second] = [new AbortController(), new AbortController()]
    assert.rejects(client.joinOrCreate("arena", { signal: first.signal }), { name: "AbortError" })
    first.abort()
    return client.joinOrCreate("arena", { signal: second.signal })
  }
  assert.equal(await tab.player(twice), "p1")
})

for (const [roomId, typed, player] of [
  ["my-game-ABCD2345", "ABCD2345", "p1"],
  ["my-game-ABCD2345", " abcd\u20132345 ", "p1"],
  ["my-game-ABCD2345", "My-Game-abcd 2345", "p1"],
  ["my-game-ABCD2345", "other-ABCD2345", "p2"],
  ["my-game-ABCD2345", "ABCD2346", "p2"],
  ["guild:red-ABCD2345", "guild:red-abcd2345", "p2"],
]) {
  test(`after a reload in ${roomId}, a join of "${typed}" is ${player}`, async () => {
    const tab = Object.assign(await new Tab().load(), { roomId })
    await tab.enter()
    await tab.load()
    assert.equal(await tab.player((client) => client.join(typed)), player)
  })
}

for (const [former, name, player] of [
  ["closed", "ada", "p1"],
  ["closed", "eve", "p2"],
  ["crashed", "ada", "p1"],
  ["open", "ada", "p2"],
]) {
  test(`if the tab of ada is ${former}, ${name} in a new tab is ${player}`, async () => {
    const tab = await new Tab().load()
    await tab.enter((client) => client.joinOrCreate("arena", { playerData: "ada" }))
    await tab.load(former)
    assert.equal(await tab.player((client) => client.joinOrCreate("arena", { playerData: name })), player)
  })
}

test("a seat is stored until it is left", async () => {
  const tab = await new Tab().load()
  const [room] = [await tab.enter(), await tab.enter()]
  await tab.network.run(room.leave())
  assert.deepEqual(Object.values(tab.localStorage).map((text) => JSON.parse(text).token), ["p2"])
})

for (const [address, options, player] of [
  ["a", undefined, "p1"],
  ["a", { keepSeat: undefined }, "p1"],
  ["a", { keepSeat: false }, "p2"],
  ["a?token=login", {}, "p1"],
  ["a", { token: () => "login" }, "p1"],
  ["a", { token: "login", keepSeat: true }, "p1"],
]) {
  test(`createClient of ${address} with ${Object.entries(options ?? {}).join(" ")} is ${player} after a reload`, async () => {
    const tab = new Tab()
    const join = async () => tab.network.run((await tab.load()).module.createClient(address, options).joinOrCreate("arena"))
    await join()
    assert.equal((await join()).playerId, player)
  })
}

const jwt = (claims) => `head.${Buffer.from(JSON.stringify(claims)).toString("base64url")}.signature`

for (const [user, before, after, player] of [
  ["the same guest", "guest:ada", "guest:ada", "p1"],
  ["another guest", "guest:ada", "guest:bob", "p2"],
  ["a user who has logged out", "guest:ada", undefined, "p2"],
  ["a user who has logged in", undefined, "guest:ada", "p2"],
  ["a user with a renewed JWT", async () => jwt({ sub: "ada", exp: 1 }), async () => jwt({ sub: "ada", exp: 2 }), "p1"],
  ["another user with a JWT", async () => jwt({ sub: "ada" }), async () => jwt({ sub: "bob" }), "p2"],
  ["another user with a JWT that has no subject", jwt({ uid: "ada" }), jwt({ uid: "bob" }), "p2"],
]) {
  test(`after a reload, ${user} is ${player}`, async () => {
    const tab = await new Tab().load()
    await tab.enter(undefined, "a", { token: before })
    await tab.load()
    assert.equal(await tab.player(undefined, "a", { token: after }), player)
  })
}

test("after a reload, create makes a new room unless newSeat is false", async () => {
  const tab = await new Tab().load()
  await tab.enter((client) => client.create("arena"))
  await tab.load()
  assert.equal(await tab.player((client) => client.create("arena", { newSeat: false })), "p1")
  await tab.load()
  assert.equal(await tab.player((client) => client.create("arena")), "p2")
})

test("createClient does not warn where sessionStorage is blocked", async () => {
  const tab = await new Tab().load()
  Object.defineProperty(globalThis, "sessionStorage", { get: assert.fail })
  await tab.network.run(tab.module.createClient("a").joinOrCreate("arena"))
  assert.deepEqual(tab.network.warnings, [])
})

test("a named seat is taken from an open tab, but only for the same name and user", async () => {
  const tab = new Tab()
  const inNewTab = async (options, token) => {
    await tab.load("open")
    return tab.player((client) => client.joinOrCreate("arena", options), "a", { token })
  }
  assert.equal(await inNewTab({ seatName: "ada" }), "p1")
  assert.equal(await inNewTab({ seatName: "ben" }), "p2")
  assert.equal(await inNewTab({}), "p3")
  assert.equal(await inNewTab({ seatName: "ada" }), "p1")
  assert.equal(await inNewTab({ seatName: "ben" }, "a login"), "p4")
  assert.equal(await inNewTab({ seatName: "ada", newSeat: true }), "p5")
  tab.seated.delete("p5")
  assert.equal(await inNewTab({ seatName: "ada" }), "p6")
})
