// React Native, Cocos and WeChat: the client gets the language, timers and a WebSocket class, and nothing else.
import assert from "node:assert/strict"
import { readFileSync } from "node:fs"
import { test } from "node:test"
import { runInNewContext } from "node:vm"
import { Network, onRequest } from "./network.mjs"

const SOURCE = readFileSync(new URL("../../../src/gateway/web/roomraft.js", import.meta.url), "utf8")

/** A network, and a client of its first server in such a runtime. @param {object} servers @param {object} [more] Further globals. */
function bare(servers, more) {
  const network = new Network(servers)
  const globals = { setTimeout, clearTimeout, setInterval, clearInterval, console: undefined, ...more }
  const Client = runInNewContext(`${SOURCE.replace(/export\s*\{[^}]*\}/, "")}; Client`, globals)
  return { network, client: new Client(`wss://${Object.keys(servers)[0]}?token=t`, { WebSocket: globalThis.WebSocket }) }
}

/** A whole state in the compact form that is one text. @param {string} text */
function textState(text) {
  const [bytes, length] = [new TextEncoder().encode(text), []]
  for (let rest = bytes.length; rest || !length.length; rest >>= 7) length.push(rest > 127 ? (rest % 128) + 128 : rest)
  return Uint8Array.from([...new TextEncoder().encode("$rf"), 0, 8, ...length, ...bytes]).buffer
}

test("a player follows a redirect, and returns through a learned address", async () => {
  const redirect = onRequest((id, _, socket) => {
    socket.receive(3, "$addresses", { addresses: ["c"] })
    socket.receive(1, id, { redirect: "b:3000" })
  })
  const { network, client } = bare({ a: { respond: redirect } })
  const room = await network.run(client.joinOrCreate("arena", { metadata: { warnsOf: undefined } }))
  assert.equal(room.address, "wss://b:3000/?token=t")
  network.servers.a = network.servers["b:3000"] = { isDown: true }
  network.last.onerror({})
  await network.until(() => room.ping !== undefined)
  assert.equal(room.address, "wss://c/?token=t")
})

test("a state's texts of any length and script are the same with and without a TextDecoder", async () => {
  const edges = "\ufeff\0\x7f\x80\u07ff\u0800\ud7ff\ue000\uffff\u{10000}\u{10ffff}"
  for (const more of [{}, { TextDecoder }]) {
    const { network, client } = bare({ a: {} }, more)
    const room = await network.run(client.join("room"))
    for (const text of ["", edges, edges.repeat(20_000)]) {
      network.last.onmessage({ data: textState(text) })
      assert.ok(room.state === text, `${text.length} units`)
    }
  }
})

test("handlers get the state and the messages from before they were added", async () => {
  const { network, client } = bare({ a: {} })
  const [room, heard] = [await network.run(client.join("room")), []]
  network.last.onmessage({ data: textState("玩家") })
  network.last.receive(3, "RoomMessage", { type: "chat", data: "你好" })
  room.onState((state) => heard.push(state))
  room.onMessage("chat", (text) => heard.push(text))
  await network.advance(0)
  assert.deepEqual(heard, ["玩家", "你好"])
})

test("a message is measured in bytes of UTF-8", async () => {
  const { network, client } = bare({ a: {} })
  const room = await network.run(client.join("room"))
  for (const data of ["\x7f", "\x80", "\u07ff", "\u0800", "\ud7ff", "\ue000", "😀", "\ud83d"]) {
    const { length } = new TextEncoder().encode(JSON.stringify([3, "RoomMessage", { type: "chat", data }]))
    const fits = (messageBytes) => {
      network.last.receive(3, "$limits", { messageBytes })
      return room.send("chat", data)
    }
    assert.deepEqual([fits(length), fits(length - 1)], [true, false], data)
  }
})

test("a signal needs only `aborted` and its event", async () => {
  const { network, client } = bare({ a: {} })
  const signal = Object.assign(new EventTarget(), { aborted: false })
  const rejected = assert.rejects(client.findMatch("tag", { signal }), { name: "AbortError" })
  await network.advance(5_000)
  assert.equal(network.openCount, 1)
  signal.aborted = true
  signal.dispatchEvent(new Event("abort"))
  await network.run(rejected)
  assert.equal(network.openCount, 0)
})

test("a socket that opens although it was closed during its handshake is closed again", async () => {
  const { network, client } = bare({ a: { handshakeMs: Infinity } })
  await assert.rejects(network.run(client.join("room")), { code: "TIMEOUT" })
  network.last.isClosed = false
  network.last.onopen()
  await network.advance(10_000)
  assert.deepEqual([network.openCount, network.last.sent], [0, []])
})
