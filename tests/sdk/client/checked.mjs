// The module `roomraft/room`, with the schemas of valibot.
import assert from "node:assert/strict"
import { createRequire } from "node:module"
import { test } from "node:test"
import * as exported from "../../../src/gateway/web/roomraft-room.js"

const v = createRequire(new URL("../../../.config/package.json", import.meta.url))("valibot")
const { checked, defineRoom } = exported
const room = { refuse: (text) => assert.fail(text) }
const validated = (schema, data) => checked(schema, (_room, _player, output) => output)(room, "ada", data)

test("it has the released exports", () => {
  assert.deepEqual(Object.keys(exported), ["checked", "defineRoom"])
  assert.equal(defineRoom(room), room)
})

test("the handler gets the output and further arguments", () => {
  const handler = checked(v.pipe(v.string(), v.trim()), (...all) => all)
  assert.deepEqual(handler(room, "ada", " hi ", { seen: 1 }), [room, "ada", "hi", { seen: 1 }])
})

test("a refusal has the path and the message", () => {
  const cards = v.object({ cards: v.array(v.number("no number")) })
  const plainPath = { "~standard": { validate: () => ({ issues: [{ message: "bad", path: ["a", 0] }] }) } }
  assert.throws(() => validated(cards, { cards: [1, "2"] }), { message: "cards.1: no number" })
  assert.throws(() => validated(plainPath, 1), { message: "a.0: bad" })
  assert.throws(() => validated(v.number("no number"), null), { message: "no number" })
  assert.throws(() => validated(v.number(), "x".repeat(10_000)), ({ message }) => message.length === 300)
})

test("absent data fits optional and nullable schemas", () => {
  assert.equal(validated(v.optional(v.number(), 7), null), 7)
  assert.equal(validated(v.nullable(v.number()), null), null)
})

test("an async schema and wrong arguments are errors", () => {
  assert.throws(() => validated(v.objectAsync({}), {}), /TypeError: .* is async/)
  assert.throws(() => checked(v.number, () => {}), /TypeError: .* Standard Schema/)
  assert.throws(() => checked(v.number()), /TypeError: .* a function/)
})
