// What a test can do with a game.
import assert from "node:assert/strict"
import { test } from "node:test"
import { createClient } from "../../../src/gateway/web/roomraft.js"
import { testGame } from "../../../src/gateway/web/roomraft-testing.js"
import { flagsOf, realNode, started } from "./fixture.mjs"

const CHANCE = `inputs: { draw: () => [Date.now(), +new Date(), Math.random(), crypto.randomUUID()] }`
const COUNTER = `state: () => ({ count: 0 }), inputs: { add: (room) => ++room.state.count, save: (room) => room.save() }`

test("create makes a room of its own, which a join by type can choose", async (context) => {
  const { game, ada } = await started(context, "inputs: { 0: (room, player, data) => data }")
  const bob = await game.client("bob").create("game", { metadata: { map: "ice" } })
  const cyd = await game.client("cyd").joinOrCreate("game", { metadata: { map: "ice" } })
  const dan = await game.client("dan").create("game")
  assert.deepEqual([new Set([ada.id, bob.id, dan.id]).size, cyd.id], [3, bob.id])
  assert.deepEqual(await ada.request(0, new Set([7])), [7])
})

test("timers and Date share a clock that only advance moves", async (context) => {
  const { game, ada } = await started(context, `
    settings: { shownTimers: ["turn"] },
    onJoin: (room) => room.setTimer("turn", 20000),
    onTimer: (room) => (room.state.firedAt = Date.now())`, { now: 1_000_000 })
  await game.advance(19_999)
  assert.deepEqual([ada.state, ada.timeLeft("turn")], [{}, 1])
  await game.advance(1)
  assert.deepEqual(ada.state, { firedAt: 1_020_000 })
})

test("a seed decides all random numbers, and gives the same ones in each release", async (context) => {
  const draw = async (seed) => (await started(context, CHANCE, { seed })).ada.request("draw")
  const [first, again, other] = await Promise.all([0, 0, -1].map(draw))
  assert.deepEqual(first, again)
  assert.ok(first[2] !== other[2] && first[3] !== other[3])
  // The first output of SplitMix64 from 0.
  assert.equal(first[2], Number(0xe220a8397b1dcdafn >> 11n) / 2 ** 53)
})

test("a seed decides the teams, and the order of simultaneous requests and leaves", async (context) => {
  const flags = flagsOf(`export default {
    settings: { matchSize: 4, teams: 2, reconnectGraceMs: 1000 },
    state: () => ({ events: [] }),
    onJoin: (room, { id, team }) => room.state.events.push(id + team),
    onLeave: (room, { id }) => room.state.events.push(id),
    onAnswer: (room, { answer }) => room.state.events.push(answer),
    inputs: { ask: (room) => [..."vwxyz"].forEach((type) => room.request("webhook", type)) },
  }`)
  const play = async () => {
    const game = await testGame(flags, { webhook: ({ type }) => type })
    context.after(() => game.close())
    const [ada, ...others] = await Promise.all([..."abcdefgh"].map((id) => game.client(id).findMatch("game")))
    await ada.send("ask")
    for (const player of others) await player.disconnect()
    await game.advance(2000)
    return ada.state.events.join()
  }
  assert.equal(new Set(await Promise.all(Array.from({ length: 6 }, play))).size, 1)
})

test("searches that wait together let the time pass once", async (context) => {
  const game = await testGame(flagsOf(`export default {
    settings: { matchSize: [2, 100], maxPlayers: 100, shownTimers: ["start"] },
    onCreate: (room) => room.setTimer("start", 3000),
  }`))
  context.after(() => game.close())
  const players = await Promise.all(Array.from({ length: 30 }, (_, number) => game.client(`p${number}`).findMatch("game")))
  assert.ok(players.every((player) => player.timeLeft("start") >= 2800))
})

test("any text arrives whole", async (context) => {
  const { ada } = await started(context, "inputs: { echo: (room, player, text) => text.repeat(20000) }")
  assert.equal(await ada.request("echo", "ä\u2028\n😀"), "ä\u2028\n😀".repeat(20_000))
})

test("a real node has the real time and unpredictable numbers", async (context) => {
  const flags = flagsOf(`export default { ${CHANCE} }`)
  const draws = [await (await started(context, CHANCE)).ada.request("draw")]
  for (let run = 0; run < 2; run++) {
    const node = await realNode(context, flags)
    const room = await createClient(node.address).joinOrCreate("game", { private: true })
    const before = Date.now()
    const draw = await room.request("draw")
    assert.ok(draw.slice(0, 2).every((time) => before <= time && time <= Date.now()), String(draw))
    draws.push(draw)
    await room.leave()
    await node.stop("SIGKILL")
  }
  assert.equal(new Set(draws.flatMap((draw) => draw.slice(2))).size, 6)
})

test("each player sees its own view, and a seat ends with its grace", async (context) => {
  const { game, ada } = await started(context, `
    settings: { reconnectGraceMs: 5000, spectators: 1 },
    state: () => ({ secret: 7, gone: [] }),
    view: ({ gone }) => ({ gone }),
    viewFor: ({ secret }, id) => ({ secret: id === "ada" ? secret : null }),
    onLeave: (room, { id }) => (room.state.gone.push(id), room.broadcast("left", id))`)
  const [bob, watcher] = [await game.client("bob").join(ada.id), await game.client("cy").watch(ada.id)]
  assert.deepEqual([ada.own, bob.own, watcher.own], [{ secret: 7 }, { secret: null }, undefined])
  await bob.disconnect()
  await game.advance(6000)
  await game.restart()
  await bob.reconnect()
  assert.deepEqual([bob.status, watcher.status, watcher.state, ada.heard()], ["left", "playing", { gone: ["bob"] }, [["left", "bob"]]])
})

test("a restart keeps the state, and a crash only what is saved", async (context) => {
  const { game, ada } = await started(context, COUNTER)
  await ada.request("add")
  await game.restart({ downMs: 1000 })
  await ada.request("add")
  await ada.request("save")
  await ada.request("add")
  await game.restart({ crash: true })
  assert.deepEqual([ada.status, ada.state], ["playing", { count: 2 }])
})

test("a player whose room a crash has lost has no state, unlike one whose grace has ended", async (context) => {
  const { game, ada } = await started(context, `${COUNTER}, view: (state) => state, viewFor: (state) => state,
    settings: { reconnectGraceMs: 100, snapshotIntervalMs: 0 }`)
  const [bob, cy] = [await game.client("bob").join(ada.id), await game.client("cy").join(ada.id)]
  await cy.disconnect()
  await game.advance(2000)
  await cy.reconnect()
  await bob.disconnect()
  await game.restart({ crash: true })
  await bob.reconnect()
  for (const { status, state, own } of [ada, bob]) assert.deepEqual([status, state, own], ["left", undefined, undefined])
  assert.deepEqual([cy.status, cy.state], ["left", { count: 0 }])
})

test("state has collections and shared objects, and instances as plain ones", async (context) => {
  const { game, ada } = await started(context, `
    classes: { Hero: (globalThis.Hero = class { items = new Set([1n]) }) },
    constants: { walk: (globalThis.walk = () => {}) },
    state: (hero = new Hero()) => ({ heroes: new Map([[7, hero]]), target: hero, best: Infinity, at: new Date(5), walk }),
    view: () => ({})`)
  const state = await game.state(ada.id)
  const hero = { items: new Set([1n]) }
  assert.deepEqual(state, { heroes: new Map([[7, hero]]), target: hero, best: Infinity, at: new Date(5), walk: "walk" })
  assert.equal(state.target, state.heroes.get(7))
})

test("players play on in a restored position, except one whom the test has disconnected", async (context) => {
  const { game, ada } = await started(context, COUNTER)
  const bob = await game.client("bob").join(ada.id)
  await bob.disconnect()
  for (const count of [8, 3]) {
    const file = await game.saved(ada.id)
    file.saved.state.json = JSON.stringify({ count })
    await game.restore(file)
    assert.deepEqual([ada.state, await ada.request("add"), bob.status], [{ count }, count + 1, "reconnecting"])
  }
})

test("players and spectators are back after each hook that has exceeded a limit", async (context) => {
  const { game, ada } = await started(context, `
    settings: { spectators: 1 },
    state: () => ({ count: 0 }),
    onJoin: (room) => room.save(),
    inputs: { add: (room) => ++room.state.count, hog: () => new ArrayBuffer(1e9) }`)
  const watcher = await game.client("cy").watch(ada.id)
  // A second panic of the only player counts as a spoiled state, so the room returns to its snapshot.
  for (const [answer, count] of [[1, 1], [2, 0]]) {
    assert.equal(await ada.request("add"), answer)
    await assert.rejects(ada.send("hog"), /used up its memory/)
    assert.deepEqual([ada.status, watcher.status, watcher.state], ["playing", "playing", { count }])
  }
})

test("a call that ends during a restart reconnects nobody too early", async (context) => {
  const { game, ada } = await started(context, COUNTER)
  const [count] = await Promise.all([ada.request("add"), game.restart(), game.advance(0)])
  assert.deepEqual([count, await ada.request("add")], [1, 2])
})

test("the players of a saved match return to their seats in the next release", async (context) => {
  const rules = (viewFor) => `
    state: () => ({ log: [] }),
    onJoin: (room, { id }) => (room.state.log.push("join " + id), room.players.length === 2 && room.lock()),
    onLeave: (room, { id }) => room.state.log.push("leave " + id),
    inputs: { move: (room, { id, data }) => room.state.log.push([id, data.name].join(" ")) },
    view: (state) => state,
    viewFor: ${viewFor}`
  const { game, ada } = await started(context, rules("() => ({})"))
  await game.client("bob").join(ada.id, { playerData: { name: "Bob" } })
  const file = await game.saved(ada.id)
  const restored = async (viewFor) => {
    const next = await testGame(flagsOf(`export default { ${rules(viewFor)} }`))
    context.after(() => next.close())
    await next.restore(file)
    return next
  }
  await assert.rejects((await restored("({ hints }) => hints.length")).client("ada").join(ada.id), /viewFor has failed/)

  const next = await restored("(_, id) => ({ id })")
  const [, bob] = [await next.client("ada").join(ada.id), await next.client("bob").join(ada.id)]
  await assert.rejects(next.client("cy").join(ada.id), /locked/)
  await next.restart()
  await bob.request("move")
  assert.deepEqual([bob.own, bob.state.log], [{ id: "bob" }, ["join ada", "join bob", "bob Bob"]])
})

test("a player of a queue's saved match returns to its seat and its team", async (context) => {
  const flags = flagsOf("export default { settings: { matchSize: 2, teams: 2 }, inputs: { team: (room, { team }) => team } }")
  const [game, next] = [await testGame(flags), await testGame(flags)]
  context.after(() => [game, next].forEach((each) => each.close()))
  const players = await Promise.all(["ada", "bob"].map((id) => game.client(id).findMatch("game")))
  const roomId = await next.restore(await game.saved(players[0].id))
  for (const { playerId, team } of players) assert.equal(await (await next.client(playerId).join(roomId)).request("team"), team)
})

test("frames of a fraction of a millisecond add up", async (context) => {
  const { game, ada } = await started(context, `
    settings: { tickRate: 30 },
    state: () => ({ ticks: 0 }),
    onTick: ({ state }) => state.ticks++,
    inputs: { now: () => Date.now() }`)
  const began = await ada.request("now")
  for (let frame = 1; frame <= 120; frame++) {
    await game.advance(1000 / 60)
    assert.equal(ada.state.ticks, Math.floor(frame / 2))
  }
  assert.equal(await ada.request("now"), began + 2000)
})

test("a bot hears messages from its join on, answers them, and knows its team", async (context) => {
  const game = await testGame(flagsOf(`export default {
    settings: { matchSize: 2, teams: 2 },
    state: () => ({ teams: [] }),
    onJoin: (room, { id }) => room.send(id, "ask"),
    inputs: { tell: (room, player, team) => room.state.teams.push(team === player.team && team) },
  }`))
  context.after(() => game.close())
  const bots = await Promise.all(["ada", "bob"].map((id) => game.client(id).findMatch("game")))
  await Promise.all(bots.map((bot) => new Promise((resolve) => bot.onMessage("ask", () => resolve(bot.request("tell", bot.team))))))
  assert.deepEqual([bots[0].state.teams.toSorted(), bots[0].heard()], [[0, 1], [["ask", null]]])
})

for (const crash of [false, true]) {
  test(`a bot's request that meets a ${crash ? "crash" : "restart"} is repeated, and handled once`, async (context) => {
    const { game, ada } = await started(context, `
      state: () => ({ count: 0 }),
      inputs: { add: (room) => (room.save(), room.broadcast("added"), ++room.state.count) }`)
    const second = new Promise((resolve) => {
      const remove = ada.onMessage("added", () => (remove(), resolve(ada.request("add"))))
    })
    const [first] = await Promise.all([ada.request("add"), game.restart({ crash })])
    assert.deepEqual([first, await second, ada.state], [1, 2, { count: 2 }])
  })
}

test("reliable messages arrive once and in order, or after $missed", async (context) => {
  const { game, ada } = await started(context, `
    settings: { reliableMessages: ["chat"], snapshotIntervalMs: 0 },
    inputs: { say: (room, player, text) => (room.broadcast("chat", text), room.broadcast("plain")), save: (room) => room.save() }`)
  const bob = await game.client("bob").join(ada.id)
  const handled = []
  ada.onMessage("chat", (text) => handled.push(text))
  const heard = () => ada.heard().map(([type, data]) => (type === "chat" ? data : type))
  await bob.request("say", "live")
  await ada.disconnect()
  await bob.request("say", "before a restart")
  await game.restart()
  await bob.request("say", "saved")
  await bob.request("save")
  await bob.request("say", "undone")
  await game.restart({ crash: true })
  await ada.reconnect()
  await game.restart()
  assert.deepEqual(heard(), ["live", "plain", "before a restart", "saved"])
  assert.deepEqual(handled, ["live", "before a restart", "saved"])

  await ada.disconnect()
  const lines = ["a", "b", "c", "d"].map((letter) => letter.repeat(10_000))
  for (const line of lines) await bob.request("say", line)
  await ada.reconnect()
  assert.deepEqual(heard(), ["$missed", ...lines.slice(1)])
})

test("a misspelled send prints a warning", async (context) => {
  const warn = context.mock.method(console, "warn", () => {})
  await (await started(context, COUNTER)).ada.send("ad")
  assert.match(warn.mock.calls[0].arguments[0], /"ad"|`ad`/)
})

test("a second release upgrades a running room and a saved one", async (context) => {
  const { game, ada } = await started(context, COUNTER)
  await ada.request("add")
  const saved = await game.saved(ada.id)
  const flags = flagsOf(`export default { settings: { stateVersion: 2 }, upgrade: (_, { count }) => ({ total: count }) }`)
  await game.restart({ flags })
  assert.deepEqual(ada.state, { total: 1 })
  const next = await testGame(flags)
  context.after(() => next.close())
  assert.deepEqual(await next.state(await next.restore(saved)), { total: 1 })
})

test("players return after a release that does not start was rolled back", async (context) => {
  const { game, ada } = await started(context, COUNTER)
  await assert.rejects(game.restart({ flags: flagsOf("export default {") }), /SyntaxError/)
  await game.restart()
  assert.equal(await ada.request("add"), 1)
})

test("players return after a release that cannot restore their room was rolled back, and have lost no time", async (context) => {
  const flags = flagsOf("export default { inputs: { now: () => Date.now() } }")
  const game = await testGame(flags, { now: 0 })
  context.after(() => game.close())
  const players = []
  for (const id of "abcdef") players.push(await game.client(id).joinOrCreate("game"))
  const before = await players[0].request("now")
  await assert.rejects(game.restart({ flags: flagsOf("export default { onRestore() { throw new Error('the bug') } }") }), /the bug/)
  await game.advance(1000)
  await game.restart({ flags })
  for (const player of players) assert.equal(await player.request("now"), before + 1000)
})

test("a player's second seat has requests of its own", async (context) => {
  const { game, ada } = await started(context, COUNTER)
  await game.client("bob").join(ada.id)
  await ada.request("add")
  await ada.leave()
  assert.equal(await (await game.client("ada").join(ada.id)).request("add"), 2)
})

test("ticks apply steps", async (context) => {
  const { game, ada } = await started(context, `
    settings: { tickRate: 10, steps: true },
    state: () => ({ ticks: 0, inputs: [] }),
    onTick: ({ state }) => state.ticks++,
    onStep: ({ state }, player, input, { isRepeated }) => isRepeated || state.inputs.push(input)`)
  await game.advance(1000)
  const { ticks } = ada.state
  await ada.step("left")
  await game.advance(1000)
  assert.deepEqual(ada.state, { ticks: ticks + 10, inputs: ["left"] })
})

test("the webhook answers a room, and is called again after it has thrown", async (context) => {
  const ids = []
  const webhook = async ({ data }, id) => (ids.push(id) < 2 ? Promise.reject(new Error("down")) : data * 2)
  const { game, ada } = await started(context, `
    onJoin: (room) => room.request("webhook", "double", 21),
    onAnswer: (room, { answer }) => (room.state.answer = answer)`, { webhook })
  await game.advance(60_000)
  assert.deepEqual([ada.state, ids], [{ answer: 42 }, [ids[0], ids[0]]])
})

test("the webhook gets a server's body, and has a server's limit, whatever --webhook says", async (context) => {
  const posts = []
  const flags = flagsOf(`export default {
    inputs: { ask: (room, player, length) => room.request("webhook", "text", length) },
    onAnswer: (room, { answer }) => (room.state.length = answer?.length ?? answer),
  }`)
  const webhook = (event, id) => (posts.push([event, typeof id]), "x".repeat(event.data))
  const game = await testGame([...flags, "--webhook", "https://example.invalid"], { webhook })
  context.after(() => game.close())
  const ada = await game.client("ada").joinOrCreate("game")
  await ada.request("ask", 60_000)
  await game.advance(1000)
  const [[{ timestamp, ...body }, idType]] = posts
  assert.deepEqual([body, idType, ada.state.length], [{ type: "text", roomId: ada.id, data: 60_000 }, "string", 60_000])
  assert.match(timestamp, /^2030-01-01T00:00:\d\d\.\d{3}Z$/)
  await assert.rejects(ada.request("ask", 70_000).then(() => game.advance(1000)), /a script gets null/)
})

test("maxInputBytes does not lift a packet's limit of values", async (context) => {
  const { ada } = await started(context, "settings: { maxInputBytes: 500000 }, inputs: { upload: (room, player, data) => data.length }")
  assert.equal(await ada.request("upload", Array(19_000).fill(1)), 19_000)
  await assert.rejects(ada.request("upload", Array(30_000).fill(1)), /at most 20000 are allowed/)
})

test("a player has the login that the test gives it", async (context) => {
  const game = await testGame(["--guests", ...flagsOf("export default { inputs: { who: (room, { login }) => login } }")])
  context.after(() => game.close())
  const who = async (...client) => (await game.client(...client).joinOrCreate("game")).request("who")
  assert.deepEqual([await who("ada"), await who("bob", { role: "admin" })], [{ guest: true }, { role: "admin" }])
})

for (const end of ["dispose('over')", "kick('bob', 'over')"]) {
  test(`a player who is away at ${end} gets the last state, its messages and the reason`, async (context) => {
    const { game, ada } = await started(context, `
      settings: { reliableMessages: ["reward"] },
      state: () => ({ winner: null }),
      view: (state) => state,
      viewFor: ({ winner }, id) => ({ hasWon: winner && winner === id }),
      inputs: { win(room, { id }) { room.state.winner = id; room.send("bob", "reward", 10); room.${end} } }`)
    const bob = await game.client("bob").join(ada.id)
    await bob.disconnect()
    await ada.send("win")
    await game.restart()
    await bob.reconnect()
    assert.deepEqual([bob.state, bob.own, bob.heard()], [{ winner: "ada" }, { hasWon: false }, [["reward", 10]]])
    assert.deepEqual([bob.status, bob.reason], ["left", "over"])
  })
}
