// Guests who play examples/ranked: `bots.mjs COUNT DUELS ADDRESS…`. COUNT of them play at once. Each leaves after DUELS duels,
// and a new one comes. It prints a line of JSON for each result that a guest sees and for each error, until its input ends.
import { createHash, randomUUID } from "node:crypto"
import { setTimeout as sleep } from "node:timers/promises"
import { createClient } from "../../src/gateway/web/roomraft.js"

const SIGNS = ["rock", "paper", "scissors"]
const [count, duels, ...addresses] = process.argv.slice(2)

process.stdin.on("end", () => process.exit()).resume()
await Promise.all(Array.from({ length: Number(count) }, async (_, place) => {
  const rotated = addresses.map((_address, index) => addresses[(place + index) % addresses.length])
  for (;;) await visit(rotated).catch(pause)
}))

/** @param {string[]} servers */
async function visit(servers) {
  const token = `guest:${randomUUID()}`
  const id = `guest-${createHash("sha256").update(token).digest("hex").slice(0, 32)}`
  const client = createClient(servers, { token, timeoutMs: 30_000 })
  await (await client.joinNamed("profile", id)).leave()
  for (let played = 0; played < Number(duels); played++) {
    const began = performance.now()
    const duel = await client.findMatch("duel")
    const searchMs = Math.round(performance.now() - began)
    const result = await play(duel)
    if (result) console.log(JSON.stringify({ duel: duel.id, ...result, searchMs }))
    duel.leave()
  }
}

/** @param {import("../../src/gateway/web/roomraft.js").Room} duel @returns {Promise<object | null>} */
function play(duel) {
  return new Promise((resolve) => {
    let isShowing = false
    const show = async () => {
      const seat = duel.state.seats.find((/** @type {{ id: string }} */ { id }) => id === duel.playerId)
      if (isShowing || duel.status === "left" || !duel.state.round || seat?.isReady !== false) return
      isShowing = true
      await duel.request("show", SIGNS[Math.floor(Math.random() * SIGNS.length)]).catch(() => sleep(100))
      isShowing = false
      show()
    }
    duel.onState((state) => (state.result ? resolve(state.result) : show()))
    duel.onStatus((status) => status === "left" && resolve(duel.state.result))
  })
}

/** @param {Error} error */
function pause(error) {
  console.log(JSON.stringify({ error: error.detail ?? error.message }))
  return sleep(1000)
}
