// Plays the scenarios and generated matches. With a path, it writes all of them there, for the C# client.
import assert from "node:assert/strict"
import { readFileSync, writeFileSync } from "node:fs"
import { checkSteps, interpolate, predict } from "../../../src/gateway/web/roomraft-steps.js"
import { Network } from "../client/network.mjs"
import { playHiddenPage, playLosses, playPause, playSlowFrames } from "./bad_lines.mjs"
import { playMatch } from "./matches.mjs"
import { Player } from "./player.mjs"

const scenarios = JSON.parse(readFileSync(new URL("scenarios.json", import.meta.url), "utf8"))
/** @param {string} name @returns {(error: Error) => never} */
const failure = (name) => (cause) => assert.fail(new Error(name, { cause }))

for (const [name, lines] of Object.entries(scenarios)) {
  const player = await Player.join()
  for (const [index, line] of lines.entries()) await player.play(line).catch(failure(`${name}, line ${index + 1}`))
}
for (let seed = 1; seed <= Number(process.env.MATCHES ?? 20); seed++) {
  scenarios[`match ${seed}`] = await playMatch(seed).catch(failure(`match ${seed}`))
}
scenarios.losses = await playLosses()
scenarios.hidden = await playHiddenPage()
scenarios.stutter = await playSlowFrames()
scenarios.pause = await playPause()
if (process.argv[2]) writeFileSync(process.argv[2], JSON.stringify(scenarios))

// A step is a short packet where the server reads it, and a room has one prediction at a time.
{
  const network = new Network({ a: {} })
  const room = await network.join()
  network.last.receive(3, "$limits", { messageBytes: 1_000, steps: true })
  const options = { read: () => 0, step: () => 0, input: () => [1, 0] }
  predict(room, options).stop()
  const me = predict(room, options)
  assert.throws(() => predict(room, options), /has a prediction already/)
  network.last.receive(3, "$tick", [1, 10])
  me.value()
  assert.deepEqual(network.last.sent.at(-1), [8, 1, [1, 0]])

  // An older gateway lists steps as uncertain.
  room.onStatus(() => assert.fail("nothing is uncertain"))
  network.last.receive(3, "$uncertain", { messages: [{ type: "$step", data: [1] }] })
}

// A step that returns nothing is named.
{
  const network = new Network({ a: {} })
  const me = predict(await network.join(), { read: () => ({ x: 0 }), step: (value) => void value.x++, input: () => 1 })
  network.last.receive(3, "$tick", [1, 10])
  assert.throws(() => me.value(), /must return/)
}

// A room without steps is named once.
{
  const network = new Network({ a: {} }, { performance: undefined })
  const me = predict(await network.join(), { read: () => 0, step: () => 0, input: () => 1 })
  for (const count of [0, 1, 1]) {
    await network.advance(2_000)
    me.value()
    assert.equal(network.warnings.length, count)
  }
  assert.match(network.warnings[0], /STEPS/)
}

// Without steps, an interpolation follows the state and warns.
{
  const network = new Network({ a: {} }, { performance: undefined })
  const view = interpolate(await network.join(), ({ own }) => own)
  network.last.receive(3, "RoomMessage", { type: "$own", data: 7, whole: true })
  await network.advance(4_000)
  assert.equal(view.value(), 7)
  assert.match(network.warnings[0], /STEPS/)
}

// `onOwn` gets the current value, and each later one.
{
  const network = new Network({ a: {} })
  const [room, told] = [await network.join(), []]
  const show = (type, data) => network.last.receive(3, "RoomMessage", { type, data, whole: true })
  show("$own", 1)
  room.onOwn((own) => told.push(own))
  await network.advance(1)
  show("$own", 2)
  show("$state", {})
  await network.advance(1_000)
  assert.deepEqual(told, [1, 2, undefined])
}

// A step that differs from the server's is named.
{
  const trace = [0, 1, 3].map((x) => ({ input: { dx: 1 }, own: { at: { x } } }))
  const options = { read: ({ own }) => own, step: ({ at }, { dx }) => ({ at: { x: at.x + dx } }) }
  assert.throws(() => checkSteps(trace, options), /step 2, .* value.at.x is 2 here, and 3 on the server/)
  assert.throws(() => checkSteps([], options), /no steps/)
  checkSteps(trace, { ...options, tolerance: 1 })
}
