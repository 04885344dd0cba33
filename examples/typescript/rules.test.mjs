// Plays the rules on a real server.
import assert from "node:assert/strict"
import { spawn } from "node:child_process"
import { once } from "node:events"
import { createServer } from "node:net"
import { after, test } from "node:test"
import { createClient } from "roomraft"
import WebSocket from "ws"
import { options } from "./bundle.mjs"

const LIMIT = { timeout: 60_000 }
const address = `127.0.0.1:${await freePort()}`
const flags = ["--adapter", "memory", "--gateway", address, "--ops", "127.0.0.1:0", "--room", `cards=${options.outfile}`]
const server = spawn("roomraft", ["node", ...flags], { stdio: "inherit", env: { RUST_LOG: "warn", ...process.env } })
// The client tries again until the server listens.
const client = createClient(address, { WebSocket })
const players = []

after(async () => {
  await Promise.all(players.map((player) => player.leave()))
  server.kill()
})

test("a player sees only its own hand", LIMIT, async () => {
  const [ada, bob] = await dealt()
  const seen = JSON.stringify([bob.state, bob.own])
  assert.equal(ada.own.hand.length, bob.state.seats[0].cards)
  assert.ok(ada.own.hand.every((card) => !seen.includes(card)))
})

test("cheats are refused", LIMIT, async () => {
  const [ada, bob] = await dealt()
  await assert.rejects(bob.request("draw"), /not your turn/)
  await assert.rejects(ada.request("play", { card: bob.own.hand[0] }), /cannot play/)
  await assert.rejects(ada.request("play", { card: 8 }), /card: Invalid type/)
})

test("the first empty hand wins", LIMIT, async () => {
  const [ada, bob] = await dealt()
  await Promise.all([playRound(ada), playRound(bob)])
  assert.equal(ada.state.winner, ada.state.seats.find((seat) => seat.cards === 0).name)
})

test("the last player at the table wins", LIMIT, async () => {
  const [ada, bob] = await dealt()
  await ada.leave()
  await until(bob, ({ winner }) => winner === "Bob")
})

/** Returns two players at a table of their own. It is the first one's turn. */
async function dealt() {
  const ada = await client.joinOrCreate("cards", { private: true, playerData: { name: "Ada" } })
  const bob = await client.join(ada.id, { playerData: { name: "Bob" } })
  players.push(ada, bob)
  await ada.request("deal")
  await until(bob, ({ turn }) => turn)
  return [ada, bob]
}

async function playRound(room) {
  for (;;) {
    await until(room, ({ turn, winner }) => winner || turn === room.playerId)
    if (room.state.winner) return
    const [card] = room.own.playable
    await (card ? room.request("play", { card }) : room.request("draw"))
  }
}

async function until(room, holds) {
  let stop
  await new Promise((resolve) => (stop = room.onState((state) => holds(state) && resolve())))
  stop()
}

async function freePort() {
  const listener = createServer().listen(0, "127.0.0.1")
  await once(listener, "listening")
  const { port } = listener.address()
  await once(listener.close(), "close")
  return port
}
