import assert from "node:assert/strict"
import { test } from "node:test"
import { Network } from "./network.mjs"

/** A player, and a function that sends it a message of the room. */
async function player() {
  const network = new Network({ a: {} })
  const room = await network.join()
  return { network, room, say: (type, data) => network.last.receive(3, "RoomMessage", { type, data }) }
}

test('"*" gets every message once, with its type, after the handlers of that type', async () => {
  const [{ network, room, say }, heard] = [await player(), []]
  say("early", 1)
  const remove = room.onMessage("*", (data, type) => heard.push(`any ${type} ${data}`))
  room.onMessage("hit", (...values) => heard.push(`hit ${values}`))
  await network.advance(0)
  say("hit", 2)
  say("*", 3)
  say("$own", 4)
  remove()
  say("hit", 5)
  assert.deepEqual(heard, ["any early 1", "hit 2", "any hit 2", "any * 3", "any $own 4", "hit 5"])
})

test('"*" gets neither answers nor binary messages, and does not keep errors from the console', async () => {
  const [{ network, room, say }, types] = [await player(), []]
  room.onMessage("*", (_, type) => types.push(type))
  await network.advance(0)
  say("$response", { client: "other", id: 1 })
  network.last.onmessage({ data: new ArrayBuffer(4) })
  say("$error", { message: "too fast" })
  assert.deepEqual([types, network.warnings], [["$error"], ["roomraft: too fast"]])
})
