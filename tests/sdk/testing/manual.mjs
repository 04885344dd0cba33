// Plays the TypeScript samples of the manual's pages on rooms.
import assert from "node:assert/strict"
import { execFileSync } from "node:child_process"
import { readFileSync } from "node:fs"
import { test } from "node:test"
import { fileURLToPath } from "node:url"
import { testGame } from "../../../src/gateway/web/roomraft-testing.js"
import { flagsOf } from "./fixture.mjs"

const SOURCES = new URL("../../../src/", import.meta.url)

/**
 * Starts the first sample of a page, with Ada and Bob in one room.
 * @param {import("node:test").TestContext} context
 * @param {string} page
 */
async function sampleOf(context, page) {
  const input = readFileSync(new URL(`guide/${page}.md`, SOURCES), "utf8").split("```ts\n")[1].split("```")[0]
  const alias = `--alias:roomraft/room=${fileURLToPath(new URL("gateway/web/roomraft-room.js", SOURCES))}`
  const game = await testGame(flagsOf(execFileSync("esbuild", ["--loader=ts", "--bundle", "--format=esm", alias], { input })))
  context.after(() => game.close())
  return { game, ada: await game.client("ada").joinOrCreate("game"), bob: await game.client("bob").joinOrCreate("game") }
}

test("the auction ends 10 s after the last bid", async (context) => {
  const { game, ada, bob } = await sampleOf(context, "rooms")
  await ada.send("bid", 5)
  await assert.rejects(bob.request("bid", 5), /bid more/)
  await assert.rejects(bob.request("bid", "6"), { code: "REFUSED" })
  await game.advance(9000)
  await bob.request("bid", 6)
  assert.equal(ada.timeLeft("sold"), 10_000)
  await game.advance(10_001)
  assert.deepEqual([ada.state, ada.reason], [{ price: 6, bidder: "bob" }, "sold"])
})

test("players take turns and see only their own hand", async (context) => {
  const { game, ada, bob } = await sampleOf(context, "views")
  const [card, ...rest] = ada.own
  assert.equal(new Set([...ada.own, ...bob.own]).size, 6)
  await assert.rejects(bob.request("play", bob.own[0]), /not your turn/)
  await assert.rejects(ada.request("play", bob.own[0]), /not your card/)
  await ada.request("play", card)
  await game.restart({ crash: true })
  assert.deepEqual([bob.state, ada.own], [{ pile: [card], turn: "bob" }, rest])
  await ada.leave()
  assert.equal(bob.reason, "a player has left")
})

test("a claimed prize survives a crash", async (context) => {
  const { game, ada, bob } = await sampleOf(context, "saving")
  await ada.request("claim")
  await game.restart({ crash: true })
  await bob.request("claim")
  assert.deepEqual(bob.state, { winner: "ada" })
})

test("the shop answers the buyer and tells the others", async (context) => {
  const { ada, bob } = await sampleOf(context, "messages")
  assert.equal(await ada.request("buy", "hat"), 1)
  await assert.rejects(bob.request("buy", "hat"), /sold out/)
  assert.deepEqual([ada.heard(), bob.heard()], [[], [["sold", "hat"]]])
})
