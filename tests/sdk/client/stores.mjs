// Frameworks and stores wrap, copy and freeze what they are given. Their packages come by NODE_PATH.
import assert from "node:assert/strict"
import { createRequire } from "node:module"
import { dirname } from "node:path"
import { test } from "node:test"
import { interpolate, predict } from "../../../src/gateway/web/roomraft-steps.js"
import { Client, createClient } from "../../../src/gateway/web/roomraft.js"
import { Network } from "./network.mjs"

const require = createRequire(import.meta.url)
const { ref } = require("vue")
const { configureStore, createSlice } = require("@reduxjs/toolkit")
const { createPinia, defineStore } = await import(require.resolve("pinia"))
// What `$state` is compiled to.
const { proxy } = await import(`${dirname(require.resolve("svelte/package.json"))}/src/internal/client/proxy.js`)

/** Each keeps a value, and returns a function that reads it. */
const STORES = {
  Vue(value) {
    const held = ref({ value })
    return () => held.value.value
  },
  Pinia(value) {
    const store = defineStore("game", { state: () => ({ value: {} }) })(createPinia())
    store.$patch((draft) => void (draft.value = value))
    return () => store.value
  },
  "Redux Toolkit"(value) {
    const { reducer, actions } = createSlice({ name: "game", initialState: {}, reducers: { keep: (draft, { payload }) => void (draft.value = payload) } })
    const store = configureStore({ reducer, middleware: (usual) => usual({ serializableCheck: false }) })
    store.dispatch(actions.keep(value))
    // Each dispatch checks that nothing has changed since the last.
    return () => store.dispatch({ type: "other" }) && store.getState().value
  },
  Svelte(value) {
    const held = proxy({ value })
    return () => held.value
  },
  "a deep freeze": (value) => {
    const freeze = (part) => Object(part) === part && Object.values(Object.freeze(part)).forEach(freeze)
    freeze(value)
    return () => value
  },
}

const CONSTRUCTORS = { createClient: () => createClient("a"), "new Client": () => new Client("a") }

/** The compact state `{ me: { x } }`, whole or as a change. */
function state(x, isWhole) {
  const text = (word) => [...new TextEncoder().encode(word)]
  const bytes = isWhole ? [0, 10, 1, 4, ...text("me"), 10, 1, 2, ...text("x"), 0, 2 * x] : [1, 4, 2, 1, 0, 0, 0, 2 * x]
  return { data: Uint8Array.from([...text("$rf"), ...bytes]).buffer }
}

for (const [storeName, keep] of Object.entries(STORES)) {
  for (const [constructorName, make] of Object.entries(CONSTRUCTORS)) {
    test(`in ${storeName}, the objects of ${constructorName} work`, async () => {
      const network = new Network({ a: {} })
      const joined = await network.run(keep(make())().joinOrCreate("arena"))
      const show = async (x, isWhole) => {
        network.last.onmessage(state(x, isWhole))
        network.last.receive(3, "$tick", [x, 10, 0, 0])
        await network.advance(1_000)
      }
      await show(1, true)
      const [room, read, seen] = [keep(joined), (it) => it.state.me, []]
      const predicted = keep(predict(room(), { read, step: (me) => ((me.x += 0), me), input: () => 0 }))
      const delayed = keep(interpolate(room(), read))
      room().onState(({ me }) => seen.push(me.x))
      await network.advance(0)
      await show(2)
      await show(3)
      assert.deepEqual([seen, room().state.me.x, delayed().value().x], [[1, 2, 3], 3, 3])
      assert.deepEqual([predicted().correctedBy, predicted().isStalled, "x" in predicted().value()], [2, false, true])

      network.last.onerror({})
      await network.until(() => room().status === "playing")
      assert.equal(room().send("wave"), true)
      await network.run(room().leave())
      assert.deepEqual([room().status, room().id], ["left", "room"])
    })
  }
}

test("a store may freeze a state that is updated in place", async () => {
  const network = new Network({ a: {} })
  const room = await network.join()
  network.last.onmessage(state(1, true))
  const kept = STORES["Redux Toolkit"](room.state)
  network.last.onmessage(state(2))
  assert.deepEqual([kept(), room.state, network.sockets.length, room.status], [{ me: { x: 1 } }, { me: { x: 2 } }, 1, "playing"])
})
