import assert from "node:assert/strict"
import { test } from "node:test"
import { Client } from "../../../src/gateway/web/roomraft.js"
import { resolveAddress } from "../../../src/sdk/js/src/address.js"
import { Network, onRequest } from "./network.mjs"

const PAGE = "https://site/play/index.html"
/** @param {string} redirect */
const redirectsTo = (redirect) => ({ respond: onRequest((id, _, socket) => socket.receive(1, id, { redirect })) })

for (const [page, address, expected, baseURI] of [
  [PAGE, "host:3000", "wss://host:3000/"],
  [PAGE, "host/game?next=http://x", "wss://host/game?next=http://x"],
  [PAGE, "//host/game", "wss://host/game"],
  [PAGE, " HTTPS://host/game#lobby", "wss://host/game"],
  [PAGE, "/", "wss://site/"],
  [PAGE, "/game", "wss://site/game"],
  [PAGE, "./game", "wss://site/play/game"],
  [PAGE, "../game", "wss://site/game"],
  [PAGE, "./game", "wss://site/base/game", "https://site/base/"],
  ["about:srcdoc", "host", "wss://host/", PAGE],
  ["blob:https://site/1234", "host", "wss://host/"],
  ["blob:https://site/1234", "/game", "wss://site/game"],
  ["file:///page.html", "[::1]:3000", "ws://[::1]:3000/"],
]) {
  test(`on ${page}, "${address}" is ${expected}`, async () => {
    const network = new Network({}, { location: new URL(page), document: { baseURI } })
    assert.equal((await network.join(address)).address, expected)
  })
}

/** Every way to take one text of each list. @param {string[][]} lists */
const combined = (...lists) => lists.reduce((starts, ends) => starts.flatMap((start) => ends.map((end) => start + end)))

/** The result, or the name of the error. @param {() => string} read */
function outcome(read) {
  try {
    return read()
  } catch ({ name }) {
    return name
  }
}

test("addresses are read as the URL standard reads them", () => {
  const page = "https://site:8443/play/now/index.html?old#top"
  const tails = combined(["", "/", "/a/b", "/a/./b/..", "/../a//../.", "/é 😀/%20@:"], ["", "?", "?t=a b/../é?@"], ["", "#x?y"])
  const hosts = ["Host", "host\n", "a-b_c.example.", "10.0.0.1", "[::1]", "ada:secret@host", "a b", "[::1", "a|b"]
  const absolute = combined(["ws://", "WSS://", "https://"], hosts, ["", ":", ":80", ":0443", ":65535", ":65536", ":x"], tails)
  const relative = combined(["/x", "./", "../", "../../../x", "?q"], tails)
  new Network({}, { location: new URL(page) })
  for (const address of [...absolute, ...relative, "ws+unix:///run/game.sock:/play"]) {
    const standard = () => new URL(address, page).href.replace(/^http/, "ws").split("#")[0]
    assert.equal(outcome(() => resolveAddress(address)), outcome(standard), address)
  }
})

test("an invalid address is named", () => {
  new Network({})
  for (const address of ["/game", "", "host:port"]) {
    assert.throws(() => new Client(address), { name: "TypeError", message: new RegExp(`invalid address "${address}"`) })
  }
})

test("an address that the browser blocks is skipped", async () => {
  assert.equal((await new Network({ a: { isBlocked: true }, b: {} }).join()).address, "ws://b/")
})

test("a join fails at once if its only address or redirect is blocked", async () => {
  for (const address of ["a", "b"]) {
    const network = new Network({ a: { isBlocked: true }, b: redirectsTo("a") })
    await assert.rejects(network.join(address), { name: "RoomraftError", code: "INVALID_REQUEST", message: /ws:\/\/a.*wss:/ })
    assert.equal(network.now, 0)
  }
})

test("a redirect from wss: to ws: fails the join, and says what to correct", async () => {
  const network = new Network({ a: redirectsTo("ws://b"), b: {} })
  await assert.rejects(network.join("wss://a?token=secret"), { code: "INVALID_REQUEST", message: /ws:\/\/b.*--public-address/ })
  assert.equal(network.last.url, "wss://a/?token=secret")
})

test("a room that moves is followed unless the connection would lose its encryption", async () => {
  for (const [from, address, target] of [["wss://a", "ws://b", "wss://a/"], ["wss://a", "b", "wss://b/"], ["ws://a", "ws://b", "ws://b/"]]) {
    const network = new Network({ a: {}, b: {} })
    const room = await network.join(from)
    const first = network.last
    first.receive(3, "$redirect", { address })
    await network.until(() => room.status === "playing" && network.last !== first)
    assert.equal(room.address, target)
  }
})

test("a join that is aborted during a redirect frees the seat at its target", async () => {
  const network = new Network({ a: redirectsTo("b"), b: { handshakeMs: 500 } })
  const back = new AbortController()
  const joining = new Client("a").join("room", { signal: back.signal })
  await network.until(() => network.last?.url === "ws://b/")
  back.abort("back")
  await assert.rejects(joining, (reason) => reason === "back")
  await network.until(() => network.last.isClosed)
  assert.deepEqual(network.last.sent.map((packet) => packet[2]), ["JoinRoom", "LeaveRoom"])
})

test("errors do not show the query", async () => {
  for (const server of [{ isDown: true }, { isBlocked: true }, { handshakeMs: Infinity }]) {
    await assert.rejects(new Network({ a: server }).join("a?token=secret"), ({ message }) => !message.includes("secret"))
  }
})
