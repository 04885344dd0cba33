// Tests the rules alone, without a server.
import assert from "node:assert/strict"
import { test } from "node:test"
import board from "./dist/rooms/board.js"
import duel from "./dist/rooms/duel.js"
import profile from "./dist/rooms/profile.js"

const ADA = { id: "ada" }
const BOB = { id: "bob" }

test("two rounds win, and credit both profiles and the board", () => {
  const room = startedDuel()
  for (const [ada, bob] of [["rock", "scissors"], ["rock", "rock"], ["rock", "paper"], ["scissors", "paper"]]) {
    duel.inputs.show(room, ADA, ada)
    duel.inputs.show(room, BOB, bob)
  }
  assert.deepEqual(room.state.result, { winner: "ada", loser: "bob", points: 24 })
  assert.deepEqual(room.requests.map(({ to }) => to), ["profile:ada", "profile:bob", "board:main"])

  const loser = fakeRoom(profile)
  profile.onRemoteRequest(loser, "result", room.requests[1].data)
  assert.deepEqual([loser.state.rating, loser.state.wins, loser.state.losses], [976, 0, 1])
})

test("a player who shows nothing in time loses the round", () => {
  const room = startedDuel()
  duel.inputs.show(room, BOB, "rock")
  room.skipTo("round")
  assert.deepEqual(room.state.seats.map(({ score }) => score), [0, 1])
})

test("a duel in which nobody plays has no result", () => {
  const room = startedDuel()
  room.skipTo("round")
  duel.onLeave(room, ADA)
  assert.deepEqual([room.hasEnded, room.requests], [true, []])
})

test("the first to leave loses", () => {
  const room = startedDuel()
  duel.onLeave(room, ADA)
  duel.onLeave(room, BOB)
  assert.deepEqual(room.requests, [], "a room that ends now pays nothing")
  room.skipTo("forfeit")
  assert.deepEqual([room.state.result.winner, room.requests.length], ["bob", 3])
})

test("a forfeit pays once, with a restore before and after it", () => {
  const room = duelBeforeLastSign()
  duel.onLeave(room, BOB)
  duel.onRestore(room)
  room.skipTo("forfeit")
  duel.onRestore(room)
  room.skipTo("round")
  duel.onLeave(room, ADA)
  assert.deepEqual([room.hasEnded, room.requests.length, room.timeLeft("forfeit")], [true, 3, undefined])
})

test("a finished duel stays for 10 s, also if a forfeit was due", () => {
  const room = duelBeforeLastSign()
  duel.onLeave(room, ADA)
  duel.inputs.show(room, BOB, "scissors")
  assert.deepEqual([room.hasEnded, room.timeLeft("round"), room.timeLeft("forfeit")], [false, 10_000, undefined])
  assert.throws(() => duel.inputs.show(room, BOB, "rock"), /next round/)
  room.skipTo("round")
  assert.deepEqual([room.hasEnded, room.requests.length], [true, 3])
})

test("a round has its whole time again after an outage", () => {
  const room = duelBeforeLastSign()
  const whole = room.timeLeft("round")
  room.setTimer("round", 0)
  duel.onRestore(room)
  assert.equal(room.timeLeft("round"), whole)
})

test("a round starts again if a pause has made its timer late", (context) => {
  const room = duelBeforeLastSign()
  const late = Date.now() + room.timeLeft("round") + 5000
  context.mock.method(Date, "now", () => late)
  room.skipTo("round")
  assert.deepEqual([room.state.round, room.requests], [2, []])
  room.skipTo("round")
  assert.equal(room.state.result.winner, "ada")
})

test("a timer that is only slightly late ends the round", (context) => {
  const room = duelBeforeLastSign()
  const now = Date.now() + room.timeLeft("round") + 100
  context.mock.method(Date, "now", () => now)
  room.skipTo("round")
  assert.equal(room.state.result.winner, "ada")
})

test("a duel is not rated if nobody is connected at a deadline", () => {
  const room = duelBeforeLastSign()
  for (const player of room.players) player.connected = false
  room.skipTo("round")
  assert.deepEqual([room.hasEnded, room.requests], [true, []])
})

test("a player who alone disconnects still loses", () => {
  const room = duelBeforeLastSign()
  room.players[1].connected = false
  room.skipTo("round")
  assert.equal(room.state.result.winner, "ada")
})

test("a duel ends without a result if the opponent never comes", () => {
  const room = fakeRoom(duel)
  duel.onJoin(room, ADA, { name: "Ada", skill: 1000 })
  room.skipTo("round")
  assert.deepEqual([room.hasEnded, room.requests], [true, []])
})

test("a sign is secret and final", () => {
  const room = startedDuel()
  duel.inputs.show(room, ADA, "rock")
  assert.doesNotMatch(JSON.stringify(duel.view(room.state)), /rock/)
  assert.throws(() => duel.inputs.show(room, ADA, "paper"), /next round/)
})

test("only its owner creates and joins a profile", () => {
  for (const check of [profile.checkCreate, profile.checkJoin]) {
    check(fakeRoom(profile, "ada"), ADA)
    assert.throws(() => check(fakeRoom(profile, "ada"), BOB), /not your profile/)
  }
})

test("the board shows the latest ratings of the best 100", () => {
  const room = fakeRoom(board)
  const report = (id, rating, time) => board.onRemoteRequest(room, "result", [{ id, name: id, rating, time }])
  for (let rating = 1; rating <= 300; rating++) report(`p${rating}`, rating, 1)
  report("p300", 0, 3)
  report("p300", 400, 2)
  const { best } = board.view(room.state)
  assert.deepEqual([best.length, best[0].rating, best[99].rating], [100, 299, 200])
})

function startedDuel() {
  const room = fakeRoom(duel)
  duel.onJoin(room, ADA, { name: "Ada", skill: 1000 })
  duel.onJoin(room, BOB, { name: "Bob", skill: 1200 })
  room.players = [ADA, BOB].map((player) => ({ ...player, connected: true }))
  return room
}

/** Ada has won a round, and has shown rock in the next. */
function duelBeforeLastSign() {
  const room = startedDuel()
  for (const [player, sign] of [[ADA, "rock"], [BOB, "scissors"], [ADA, "rock"]]) duel.inputs.show(room, player, sign)
  return room
}

/** Has what these rules use of a `room`. `skipTo` fires a timer without its wait. */
function fakeRoom(rules, key) {
  const timers = new Map()
  const room = {
    key,
    state: rules.state(),
    hasEnded: false,
    requests: [],
    request: (to, type, data) => room.requests.push({ to, type, data }),
    setTimer: (name, ms, data) => timers.set(name, { ms, data }),
    cancelTimer: (name) => timers.delete(name),
    timeLeft: (name) => timers.get(name)?.ms,
    skipTo(name) {
      const timer = timers.get(name)
      assert.ok(timers.delete(name), `the timer ${name} is not set`)
      rules.onTimer(room, name, timer.data)
    },
    refuse: (text) => assert.fail(text),
    dispose: () => (room.hasEnded = true),
    lock() {},
    save() {},
  }
  rules.onCreate?.(room)
  return room
}
