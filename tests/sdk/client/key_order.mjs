// A patch names a field by its place in the server's order, which JavaScript's objects do not keep.
import assert from "node:assert/strict"
import { test } from "node:test"
import { Network } from "./network.mjs"

const STEP = { set: 1, remove: 4, insert: 5 }
const OPTIONS = [{}, { freezeState: false }, { immutableState: false }]
/** Many objects keep their order in JavaScript, and some only for a while. */
const NAMES = { words: (id) => `k${id}`, "words and numbers": (id) => (id === 1 ? "__proto__" : id % 3 ? `k${id}` : `${id}`) }

const varint = (number) => (number < 128 ? [number] : [(number % 128) + 128, ...varint(number >> 7)])
const key = (name) => [2 * name.length, ...Buffer.from(name)]
const integer = (number) => [0, ...varint(2 * number)]
const message = (...bytes) => ({ data: Uint8Array.from([...Buffer.from("$rf"), ...bytes.flat()]).buffer })

/** The server's side: an object of integers, as a list of its fields. */
class Fields {
  #seed
  #newName

  constructor(count, nameOf) {
    let made = 0
    this.#seed = count
    this.#newName = () => nameOf(made++)
    this.entries = Array.from({ length: count }, () => [this.#newName(), 0])
  }

  whole() {
    return message(0, 10, varint(this.entries.length), ...this.entries.flatMap(([name, value]) => [key(name), integer(value)]))
  }

  /** Makes one change, and returns its message and the changed fields. */
  change() {
    const action = this.entries.length < 2 ? STEP.insert : [STEP.set, STEP.insert, STEP.insert, STEP.remove][this.#random(4)]
    const place = this.#random(this.entries.length + { [STEP.set]: 0, [STEP.insert]: 1, [STEP.remove]: -1 }[action])
    const patch = (more, data) => {
      const steps = [...varint(place * 8 + action), ...more, 0]
      return message(1, steps.length, steps, data)
    }
    if (action === STEP.remove) return [patch([2 << 3], []), this.entries.splice(place, 2).map(([name]) => [name, null])]
    const isNew = action === STEP.insert
    const entry = [isNew ? this.#newName() : this.entries[place][0], this.#random(1_000)]
    this.entries.splice(place, isNew ? 0 : 1, entry)
    return [patch([], [...(isNew ? key(entry[0]) : []), ...integer(entry[1])]), [entry]]
  }

  #random(below) {
    return (this.#seed = (this.#seed * 48_271) % 2_147_483_647) % below
  }
}

for (const [kind, nameOf] of Object.entries(NAMES)) {
  for (const options of OPTIONS) {
    test(`with ${kind} as keys and ${JSON.stringify(options)}, each patch reaches its field`, async () => {
      for (const count of [1, 4, 128, 300]) {
        const network = new Network({ a: {} })
        const [room, fields] = [await network.join("a", options), new Fields(count, nameOf)]
        let told
        room.onState((_, changes) => (told = changes))
        network.last.onmessage(fields.whole())
        await network.settle()
        for (let turn = 0; turn < 100; turn++) {
          const [patch, changed] = fields.change()
          network.last.onmessage(patch)
          assert.deepEqual([room.state, told], [fields.entries, changed].map(Object.fromEntries), `${count} keys, turn ${turn}`)
        }
      }
    })
  }
}

test("by default, a state has its keys in the server's order, and earlier states stay as they were", async () => {
  for (const count of [1, 4, 120, 300]) {
    const network = new Network({ a: {} })
    const [room, fields] = [await network.join("a"), new Fields(count, (id) => (id === 1 ? "__proto__" : `k${id}`))]
    network.last.onmessage(fields.whole())
    const history = Array.from({ length: 100 }, () => {
      network.last.onmessage(fields.change()[0])
      return [room.state, Array.from(fields.entries)]
    })
    for (const [state, entries] of history) {
      assert.deepEqual(Object.entries(state), entries)
      assert.ok(Object.isFrozen(state))
    }
  }
})

test("a field that the page adds to an unfrozen state shifts no other", async () => {
  const network = new Network({ a: {} })
  const room = await network.join("a", { freezeState: false })
  network.last.onmessage(message(0, 10, 1, key("x"), integer(1)))
  room.state[0] = "sprite"
  network.last.onmessage(message(1, 2, STEP.set, 0, integer(2)))
  assert.deepEqual(room.state, { 0: "sprite", x: 2 })
})
