// Both players in the test kit for scripts.
import assert from "node:assert"
import { testGame } from "../../../src/gateway/web/roomraft-testing.js"
import { obey } from "./orders.mjs"

const game = await testGame(["--room", "game=game.js"])
const players = { Ben: await game.client("Ben").joinOrCreate("game", { playerData: { name: "Ben" } }) }
const devices = []
let device = 0

await obey({
  async join({ playerData, byType }) {
    const client = game.client("Ada", {})
    players.Ada = devices[device] = await (byType ? client.joinOrCreate("game", { playerData }) : client.join(players.Ben.id, { playerData }))
  },
  leave: () => players.Ada.leave(),
  device({ number }) {
    players.Ada = devices[(device = number)]
  },
  async send({ who, type, data, panics }) {
    const sent = players[who].send(type, data)
    await (panics ? assert.rejects(sent, /memory/) : sent)
  },
  ask: ({ who, type, data }) => players[who].request(type, data),
  async line({ line }) {
    await (line === "up" ? players.Ada.reconnect() : players.Ada.disconnect())
  },
  snapshot: () => game.advance(2_000),
  async crash() {
    await players.Ada.disconnect()
    await game.restart({ crash: true })
  },
  async expect() {
    await game.advance(100)
    const { state, reason } = players.Ada
    return { heard: players.Ada.heard(), givenBack: [], state, reason }
  },
})
