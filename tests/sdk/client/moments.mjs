import assert from "node:assert/strict"
import { test } from "node:test"
import { Network } from "./network.mjs"

const json = (type, tick, flag) => (socket) => socket.receive(3, "RoomMessage", { type, data: { tick }, [flag]: true })
/** `{ tick }` in the compact form: whole, or as a change of its only field. */
const compact = (type, tick, flag) => (socket) => {
  const kind = type === "$own" ? 2 : 0
  const bytes = flag === "whole" ? [kind, 10, 1, 8, ...Buffer.from("tick"), 0, 2 * tick] : [kind + 1, 2, 1, 0, 0, 2 * tick]
  socket.onmessage({ data: new Uint8Array([...Buffer.from("$rf"), ...bytes]).buffer })
}
const both = (socket) => socket.receive(3, "$both", {})

/** A room, and what its handlers have seen as "shared tick/own tick". */
async function watched() {
  const network = new Network({ a: {} })
  const [room, seen] = [await network.join(), []]
  const look = () => `${room.state?.tick}/${room.own?.tick}`
  room.onState(() => seen.push(`state ${look()}`))
  room.onMessage("$own", () => seen.push(`own ${look()}`))
  await network.advance(0)
  return { network, room, seen, look, send: (...messages) => messages.forEach((message) => message(network.last)) }
}

for (const form of [json, compact]) {
  test(`both states of one moment are applied together (${form.name})`, async () => {
    const { seen, look, send } = await watched()
    send(both, form("$state", 1, "whole"), form("$own", 1, "whole"), both, form("$state", 2, "patch"))
    assert.equal(look(), "1/1", "nor does a frame that is drawn between the two messages see only one")
    send(form("$own", 2, "patch"))
    assert.deepEqual(seen, ["state 1/1", "own 1/1", "state 2/2", "own 2/2"])
  })

  test(`a state that comes alone, as all do from older servers, waits for nothing (${form.name})`, async () => {
    const { seen, send } = await watched()
    send(form("$state", 1, "whole"), form("$own", 1, "whole"), form("$state", 2, "patch"))
    assert.deepEqual(seen, ["state 1/undefined", "own 1/1", "state 2/1"])
  })
}

test("half a moment is never shown, and holds nothing up, if the room's server is lost", async () => {
  const { network, room, seen, send } = await watched()
  const restored = (socket) => socket.receive(3, "$restored", { epoch: 2 })
  send(both, json("$state", 9, "whole"), restored, json("$state", 1, "whole"), both)
  network.last.onerror({})
  await network.until(() => room.status === "playing")
  send(json("$state", 2, "whole"))
  assert.deepEqual(seen, ["state 1/undefined", "state 2/undefined"])
})

test("a shown timer counts down until the room ends it", async () => {
  const { network, room } = await watched()
  network.last.receive(3, "$timers", { turn: 700 })
  await network.advance(500)
  assert.deepEqual([room.timeLeft("turn"), room.timeLeft("toString")], [200, undefined])
  await network.advance(500)
  assert.equal(room.timeLeft("turn"), 0)
  network.last.receive(3, "$timers", {})
  assert.equal(room.timeLeft("turn"), undefined)
})
