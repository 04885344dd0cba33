// Generates matches with lost packets and with a pause of the room. `others.x` is the shown tick, and `others.y` the player as
// others see it.
import assert from "node:assert/strict"
import { Match } from "./matches.mjs"
import { FRAME_MS, Player } from "./player.mjs"

/** A player who runs evenly, at a round trip of 100 ms. */
async function start(interpolate) {
  const match = new Match(1, await Player.join())
  Object.assign(match, { random: () => 1, delay: () => match.now + 50 })
  await match.play({ ...match.room.tick(), predict: true, interpolate, hold: 10 })
  await match.run(5_000)
  return match
}

/** Counts the frames since a line in which something stood still or went back. */
function frozenFrames(match, since) {
  const frames = match.lines.slice(since).flatMap(({ me, others }) => (me ? [[me.x, others.x, others.y]] : []))
  return frames.filter((frame, index) => frame.some((value, axis) => value <= frames[index - 1]?.[axis])).length
}

function lag({ copies: [state], player }) {
  return { buffered: state.waiting.length, ticks: Math.round(state.tick - player.observe("others").x) }
}

/** TCP delivers a packet again, and holds back those behind it. */
async function lose(match) {
  for (const pipe of [match.up, match.down]) {
    pipe.items.at(-1).at += 150
    await match.run(1_500)
  }
}

/** The page neither draws nor reads, while the room goes on. */
async function block(match, ms) {
  for (const end = match.now + ms; match.now < end; match.now += FRAME_MS) match.serve()
  await match.play({ skip: ms })
}

/** Both buffers grow with the first loss, cover the following ones, and shrink again. */
export async function playLosses() {
  const match = await start({ delayMs: "auto" })
  const before = lag(match)
  await lose(match)
  const since = match.lines.length
  for (let count = 0; count < 6; count++) await lose(match)
  assert.ok(lag(match).buffered > 2 && lag(match).ticks === before.ticks + 2, JSON.stringify([before, lag(match)]))
  await match.run(20_000)
  assert.equal(frozenFrames(match, since), 0)
  assert.ok(lag(match).buffered <= 1 && lag(match).ticks === before.ticks, JSON.stringify([before, lag(match)]))
  return match.lines
}

/** A pause of the page is no loss, so the buffer is soon as short as before. */
export async function playHiddenPage() {
  const match = await start({ delayMs: "auto" })
  for (let count = 0; count < 10; count++) {
    match.now += 50
    await match.play({ skip: 50 })
    match.down.put(match.room.tick(), match.delay())
  }
  await match.run(4_000)
  assert.ok(lag(match).buffered <= 1, JSON.stringify(lag(match)))
  return match.lines
}

/** Slow frames make neither buffer grow. They neither empty nor keep one that losses have filled. */
export async function playSlowFrames() {
  const match = await start({ delayMs: "auto" })
  const before = lag(match)
  const stutter = async (count) => {
    for (; count > 0; count--) {
      await block(match, 200)
      await match.run(2_000)
    }
    return lag(match)
  }
  const assertShort = (now) => assert.ok(now.buffered <= 1 && now.ticks === before.ticks, JSON.stringify([before, now]))
  assertShort(await stutter(2))
  await lose(match)
  const after = await stutter(1)
  assert.ok(after.buffered > 2 && after.ticks === before.ticks + 2, JSON.stringify([before, after]))
  assertShort(await stutter(9))
  return match.lines
}

/** Soon after a pause of the room, everything moves in every frame. */
export async function playPause() {
  const match = await start(true)
  match.isUp = false
  await match.run(600)
  match.isUp = true
  await match.run(300)
  const since = match.lines.length
  await match.run(2_000)
  assert.equal(frozenFrames(match, since), 0)
  return match.lines
}
