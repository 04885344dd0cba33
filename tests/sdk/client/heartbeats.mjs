// The rules of heartbeats, on generated lines that lag, stall and drop heartbeats. A step is 100 ms.
import assert from "node:assert/strict"

import { Heartbeat } from "../../../src/sdk/js/src/heartbeat.js"

const LINES = Number(process.env.SEEDS ?? 4_000)
const STEPS = 1_200
const STEPS_PER_SECOND = 10

function generateLine(seed) {
  const random = () => {
    seed = (Math.imul(seed ^ (seed >>> 15), 2246822507) + 0x9e3779b9) | 0
    return (seed >>> 0) / 2 ** 32
  }
  const oneOf = (...values) => values[Math.floor(random() * values.length)]
  const lag = oneOf(1, 5, 25, 45, 120)
  const patchEvery = oneOf(1, 7, 7, 15, Infinity)
  const sendChance = oneOf(0, 0.005, 0.05)
  const dropChance = oneOf(0, 0, 0.3)
  let stalledUntil = 0
  return Array.from({ length: STEPS }, (_, index) => {
    const now = index + 1
    if (now > stalledUntil && random() < 0.004) stalledUntil = now + random() * 55
    return {
      now,
      arrival: now + (now > 50 ? lag : 1),
      isStalled: now <= stalledUntil,
      hasPatch: now % patchEvery === 0,
      sends: random() < sendChance,
      drops: random() < dropChance,
    }
  })
}

/** Returns the steps in which checks and any heartbeats were sent, and that in which the client gave up. */
function play(line, { sendsPeriodic }) {
  const heartbeat = new Heartbeat()
  const log = { checks: [], heartbeats: [], end: Infinity }
  const packets = []
  let sent = 0
  let confirmed = 0
  for (const { now, arrival, isStalled, hasPatch, sends, drops } of line) {
    if (sends) sent++
    if (hasPatch) packets.push({ arrival })
    while (!isStalled && packets[0]?.arrival <= now) {
      const { echo } = packets.shift()
      if (!echo) {
        heartbeat.onPacket()
        continue
      }
      confirmed = heartbeat.onReply(now, echo.number)
      assert.equal(confirmed, echo.sent, "an echo confirms the messages before its heartbeat")
      assert.equal(heartbeat.ping, now - echo.at, "the ping is the last completed round trip")
    }
    if (now % STEPS_PER_SECOND) continue
    const action = heartbeat.tick(sent > confirmed ? sent : 0, 1)
    if (action === "silent") return { ...log, end: now }
    if (!action || (action === "periodic" && !sendsPeriodic)) continue
    const number = heartbeat.onSent(now, sent, 0, action === "check")
    log.heartbeats.push(now)
    if (action === "check") log.checks.push(now)
    if (!drops) packets.push({ arrival, echo: { number, sent, at: now } })
  }
  return log
}

for (let seed = 1; seed <= LINES; seed++) {
  const line = generateLine(seed)
  const { checks, heartbeats, end } = play(line, { sendsPeriodic: true })
  const without = play(line, { sendsPeriodic: false })
  assert.ok(end >= without.end, `seed ${seed}: periodic heartbeats disconnect nobody`)
  assert.deepEqual(checks.filter((at) => at < without.end), without.checks, `seed ${seed}: they move no deadline`)
  const gaps = [...heartbeats, Math.min(end, STEPS)].map((at, index) => at - (heartbeats[index - 1] ?? 0))
  assert.ok(Math.max(...gaps) <= 5 * STEPS_PER_SECOND, `seed ${seed}: a heartbeat is sent at least every 5 s`)
}
