// An interpolation shares the frozen parts of states between ticks, and shows the same as with a copy of each.
import assert from "node:assert/strict"
import { test } from "node:test"
import { interpolate } from "../../../src/gateway/web/roomraft-steps.js"
import { Network } from "./network.mjs"

class Vector {
  constructor({ x, y }) {
    Object.assign(this, { x, y })
  }
}

const SMOOTHINGS = [
  {},
  { smooth: ["x", "path", "turn"], jump: 4 },
  { smooth: [] },
  { angles: { aim: 360 }, jumpCounter: "deaths" },
  { delayMs: "auto" },
]

/** Each makes a `read`. */
const READS = {
  "the state": () => (room) => room.state,
  "a sorted list of its parts": () => (room) => Object.values(room.state.things).sort((a, b) => a.x - b.x),
  "objects of classes": () => (room) => Object.values(room.state.things).map((thing) => Object.freeze(new Vector(thing))),
  "a frozen object around one that changes"() {
    const frozen = Object.freeze({ at: { x: 0 } })
    return (room) => ((frozen.at.x = room.state.things.ada.x), frozen)
  },
  "what JSON changes or leaves out": () => (room) =>
    [NaN, -0, undefined, Math.max, new Date(0), new Map(), { toJSON: () => 1 }].flatMap((odd) =>
      [{ odd, x: room.state.things.ada.x }, [odd]].map(Object.freeze),
    ),
}

/** A room whose `tick` sends a merge patch, and then draws two frames. */
async function join(options) {
  const network = new Network({ a: {} })
  const room = await network.join("a", options)
  let ticks = 0
  const send = (data) => network.last.receive(3, "RoomMessage", { type: "$state", data, patch: true })
  const tick = async (patch, draw, isLate) => {
    send(patch)
    network.last.receive(3, "$tick", [++ticks, 20])
    for (const ms of [25, isLate ? 140 : 25]) await network.advance(ms).then(draw)
  }
  return { room, send, tick }
}

function generator(seed) {
  const random = (below) => (seed = (seed * 48_271) % 2_147_483_647) % below
  const quaternion = () => [Math.sin, Math.cos].map((part) => Math.round(part(seed) * 100) / 100).concat(0, 0)
  const fields = {
    x: () => [random(8), random(500)][random(2)],
    y: () => random(80) / 10,
    aim: () => random(360),
    deaths: () => random(2),
    path: () => Array.from({ length: 2 + random(2) }, () => random(6)),
    turn: quaternion,
    rotation: () => Object.fromEntries(quaternion().map((part, at) => ["xyzw"[at], part])),
  }
  const thing = (oneIn) => Object.fromEntries(Object.entries(fields).flatMap(([key, make]) => (random(oneIn) ? [] : [[key, make()]])))
  const change = (id) => (random(3) ? [] : [[id, id !== "ada" && random(6) === 0 ? null : thing(3)]])
  const ids = ["ada", "bob", "7", "__proto__"]
  return {
    random,
    state: () => ({ things: Object.fromEntries(ids.map((id) => [id, thing(1)])) }),
    patch: () => ({ things: Object.fromEntries(ids.flatMap(change)) }),
  }
}

for (const [name, makeRead] of Object.entries(READS)) {
  test(`${name}: the result is that of a copy`, async () => {
    for (let seed = 1; seed <= 6; seed++) {
      const { random, state, patch } = generator(seed)
      const { room, send, tick } = await join({ freezeState: seed % 3 > 0 })
      send(state())
      const read = makeRead()
      const copied = () => JSON.parse(JSON.stringify(read(room)))
      const pairs = SMOOTHINGS.map((options) => [read, copied].map((each) => interpolate(room, each, options)))
      const draw = () => pairs.forEach(([shared, copy]) => assert.deepEqual(shared.value(), copy.value(), `seed ${seed}`))
      for (let turn = 0; turn < 40; turn++) await tick(patch(), draw, random(10) === 0)
    }
  })
}

test("a thing at rest is the state's own object, while another glides", async () => {
  const { room, send, tick } = await join()
  send({ rock: { x: 5 }, ada: { x: 0 } })
  const shown = interpolate(room, ({ state }) => state)
  const places = []
  const draw = () => {
    assert.equal(shown.value().rock, room.state.rock)
    places.push(shown.value().ada.x)
  }
  for (let x = 1; x <= 10; x++) await tick({ ada: { x } }, draw)
  assert.ok(places.some((x) => x % 1 !== 0))
})

test("a tick reads no part that the last one had", async (context) => {
  const { room, send, tick } = await join()
  send({ rocks: Array.from({ length: 1_000 }, (_, x) => ({ x })), ada: { x: 0 } })
  const shown = interpolate(room, ({ state }) => state)
  const { mock } = context.mock.method(Object, "isFrozen")
  for (let x = 1; x <= 10; x++) await tick({ ada: { x } }, () => shown.value())
  assert.equal(mock.callCount(), 20)
})
