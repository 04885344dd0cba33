// Feeds the client with the messages in the file that is the argument, and compares its state after each of them.
// A second argument names the bundle of a release, which must report the same states and changes.
import assert from "node:assert"
import { readFileSync } from "node:fs"
import { pathToFileURL } from "node:url"
import { isDeepStrictEqual } from "node:util"
import { Client, createClient } from "../../src/gateway/web/roomraft.js"

/** A server that lets everybody in. */
class Socket {
  static last
  constructor() {
    Socket.last = this
    queueMicrotask(() => this.onopen())
  }
  send(text) {
    const [kind, id, name, input] = JSON.parse(text)
    if (name === "JoinRoom") this.input = input
    const answer = { roomId: "room", playerId: "player", sessionToken: "token" }
    if (kind === 0) this.onmessage({ data: JSON.stringify([1, id, answer]) })
  }
  close() {}
}

const { states: updates, motions } = JSON.parse(readFileSync(process.argv[2]))

const isObject = (value) => Object(value) === value

/** Null stands for a removed field in `changes`, so they do not tell it from a missing one. */
function withoutNulls(value) {
  if (!isObject(value)) return value
  if (Array.isArray(value)) return value.map(withoutNulls)
  return Object.fromEntries(Object.entries(value).flatMap(([key, part]) => (part === null ? [] : [[key, withoutNulls(part)]])))
}

/** What a page makes of its copy of the previous state. A part of `changes` that is the state's own replaces the old one. */
function applied(previous, changes, state) {
  if (changes === state || !isObject(changes) || Array.isArray(changes)) return changes
  const parts = new Map(Object.entries(previous))
  for (const [key, change] of Object.entries(changes)) parts.set(key, applied(parts.get(key), change, state[key]))
  return Array.isArray(previous) ? Array.from(parts.values()) : Object.fromEntries(parts)
}

/**
 * Returns `room.state` after each update, and copies of all that `onState` got.
 * @param {"message" | "shifted"} field @param {object} [options]
 */
async function replay(field, options, make = (...parts) => new Client(...parts)) {
  const room = await make("server", { WebSocket: Socket, ...options }).joinOrCreate("any")
  assert.strictEqual(Socket.last.input.listShifts, field === "shifted" || undefined, "the option decides on list shifts")
  if (options.immutableState === false) assert.strictEqual(Socket.last.input.motion, undefined, "a page may write into its state")
  let changes
  room.onState((_, latest) => (changes = latest))
  const reports = []
  const states = updates.map((update, index) => {
    const { buffer, byteOffset, byteLength } = Buffer.from(update[field], "base64")
    Socket.last.onmessage({ data: buffer.slice(byteOffset, byteOffset + byteLength) })
    assert.deepEqual(room.state, update.state)
    const followed = applied(reports.at(-1)?.state, changes, room.state)
    assert.deepStrictEqual(withoutNulls(followed), withoutNulls(room.state), `the changes of ${field} ${index} lead to its state`)
    reports.push(structuredClone({ state: room.state, changes, isWhole: changes === room.state }))
    return room.state
  })
  await room.leave()
  return { states, reports }
}

for (const [field, listShifts] of [["message", false], ["shifted", true]]) {
  const { states: mutable } = await replay(field, { listShifts, immutableState: false })
  assert.strictEqual(mutable.at(-1), mutable.at(-2), "the state is updated in place")
  const { states: immutable } = await replay(field, { listShifts, immutableState: true })
  updates.forEach(({ state }, index) => assert.deepEqual(immutable[index], state, "earlier states never change"))
  assert.strictEqual(immutable.at(-1).board, immutable.at(-2).board, "unchanged parts are shared")
}

const isDeeplyFrozen = (value) => Object.isFrozen(value) && (!isObject(value) || Object.values(value).every(isDeeplyFrozen))

const { states: frozen } = await replay("shifted", {}, createClient)
updates.forEach(({ state }, index) => assert.deepEqual(frozen[index], state))
assert.ok(frozen.every(isDeeplyFrozen), "createClient freezes each state")
assert.strictEqual(frozen.at(-1).board, frozen.at(-2).board, "unchanged parts are shared")
for (const [option, isInPlace] of [["freezeState", false], ["immutableState", true]]) {
  const { states } = await replay("message", { [option]: false, listShifts: false }, createClient)
  assert.deepEqual([Object.isFrozen(states.at(-1)), states.at(-1) === states.at(-2)], [false, isInPlace], `without ${option}`)
}

/** Returns the state and its changes after each of the messages that predict numbers, or of the whole ones. */
async function follow(field) {
  const room = await new Client("server", { WebSocket: Socket }).joinOrCreate("any")
  assert.strictEqual(Socket.last.input.motion, true)
  let changes
  room.onState((_, latest) => (changes = latest))
  const reports = motions.map((update) => {
    Socket.last.onmessage({ data: Uint8Array.fromBase64(update[field]).buffer })
    return { state: room.state, changes }
  })
  await room.leave()
  return reports
}

const wholes = await follow("whole")
;(await follow("message")).forEach(({ state, changes }, index, reports) => {
  assert.deepStrictEqual(state, wholes[index].state, `motion ${index} has the server's numbers`)
  assert.ok(isDeeplyFrozen(state))
  if (state === changes) return
  const before = reports[index - 1].state
  assert.deepStrictEqual(withoutNulls(applied(before, changes, state)), withoutNulls(state), `the changes of motion ${index} lead to its state`)
  for (const [key, thing] of Object.entries(state.map)) {
    assert.strictEqual(thing === before.map[key], isDeepStrictEqual(thing, before.map[key]), "what stops stays the same object")
  }
})

if (process.argv[3]) {
  const released = await import(pathToFileURL(process.argv[3]))
  for (const immutableState of [false, true]) {
    const options = { immutableState, listShifts: false }
    const [before, now] = [await replay("message", options, (...parts) => new released.Client(...parts)), await replay("message", options)]
    now.reports.forEach((report, index) => assert.deepStrictEqual(report, before.reports[index]))
  }
}

for (const freezeState of [false, true]) {
  const room = await new Client("server", { WebSocket: Socket, freezeState }).joinOrCreate("any")
  for (const update of [
    { data: { ada: { target: 1, shield: 2 }, list: [{}] }, whole: true },
    { data: { ada: { target: null, shield: null }, list: [[]] }, patch: true, nulls: [["ada", "target"]] },
  ]) {
    Socket.last.onmessage({ data: JSON.stringify([3, "RoomMessage", { type: "$state", ...update }]) })
    assert.equal(isDeeplyFrozen(room.state), freezeState)
  }
  assert.deepStrictEqual(room.state, { ada: { target: null }, list: [[]] }, "a JSON patch can set a field to null")
  await room.leave()
}

/** The room lets the player in, and removes it before it has shown its state: at once, or a little later. */
class Brief extends Socket {
  static later
  send(text) {
    const [kind, id] = JSON.parse(text)
    if (kind !== 0) return
    const answer = { roomId: "room", playerId: "player", sessionToken: "token", state: true }
    this.onmessage({ data: JSON.stringify([1, id, answer]) })
    const left = { type: "$left", data: { roomId: "room", reason: "over", canReconnect: false } }
    Brief.later(() => this.onmessage({ data: JSON.stringify([3, "RoomMessage", left]) }))
  }
}

for (const later of [(call) => call(), setTimeout]) {
  Brief.later = later
  await assert.rejects(new Client("server", { WebSocket: Brief }).joinOrCreate("any"), { code: "REMOVED" })
}
