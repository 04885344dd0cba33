// Bots play against real servers: npm run load -- ADDRESS BOTS SECONDS. Separate several addresses with commas.
import { setTimeout as sleep } from "node:timers/promises"
import { createClient } from "roomraft"
import { move } from "./bot.mjs"

const JOIN_INTERVAL_MS = 5
/** A bot looks at the table about this often. */
const THINK_MS = 1000

const [address, ...numbers] = process.argv.slice(2)
const [bots, seconds] = numbers.map(Number)
if (numbers.length !== 2 || !Number.isInteger(bots) || !(bots > 1) || !(seconds > 0)) {
  console.error("Usage: npm run load -- ADDRESS BOTS SECONDS, with at least 2 bots, such as 127.0.0.1:3000 100 30")
  process.exit(2)
}

const end = performance.now() + bots * JOIN_INTERVAL_MS + seconds * 1000
/** @type {{ joins: number[], moves: number[] }} In milliseconds. */
const times = { joins: [], moves: [] }
/** @type {Map<string, number>} */
const errors = new Map()

await Promise.all(Array.from({ length: bots }, (_, number) => play(number).catch(countError)))
for (const [name, list] of Object.entries(times)) console.log(`${name}: ${summary(list)}`)
console.log(`errors: ${[...errors.values()].reduce((sum, count) => sum + count, 0)}`)
for (const [text, count] of errors) console.log(`  ${count} × ${text}`)
// A connection to a server that no longer answers would keep Node running.
process.exit(errors.size > 0 || times.moves.length === 0 ? 1 : 0)

/** @param {number} number */
async function play(number) {
  await sleep(number * JOIN_INTERVAL_MS)
  const client = createClient(address.split(","))
  const room = await timed(times.joins, () => client.joinOrCreate("cards", { playerData: { name: `Bot ${number}` } }))
  room.onStatus((status, { error }) => status === "left" && error && countError(error))
  while (performance.now() < end && room.status !== "left") {
    await timed(times.moves, () => move(room)).catch(countError)
    await sleep(THINK_MS * (0.5 + Math.random()))
  }
  // The others' last moves would fail if the table emptied before them.
  await sleep(THINK_MS)
  await room.leave()
}

/**
 * Notes the duration of the call, if it has made a request and that succeeds.
 * @template T @param {number[]} list @param {() => T} call
 */
async function timed(list, call) {
  const began = performance.now()
  const request = call()
  const answer = await request
  if (request) list.push(performance.now() - began)
  return answer
}

/** @param {Error & { code?: string }} error */
function countError({ code, name, message }) {
  const text = `${code ?? name}: ${message}`
  errors.set(text, (errors.get(text) ?? 0) + 1)
}

/** @param {number[]} list */
function summary(list) {
  if (list.length === 0) return "0"
  const sorted = list.toSorted((one, other) => one - other)
  const [median, p99, longest] = [0.5, 0.99, 1].map((share) => sorted[Math.ceil(share * list.length) - 1].toFixed(1))
  return `${list.length} (median ${median} ms, p99 ${p99} ms, longest ${longest} ms)`
}
