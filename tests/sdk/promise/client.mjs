// Ada in the JavaScript client. The arguments are an address and the id of a room.
import assert from "node:assert"
import { Client } from "../../../src/gateway/web/roomraft.js"
import { obey } from "./orders.mjs"

const [address, roomId] = process.argv.slice(2)
const heard = []
const givenBack = []
let room, reason

await obey({
  async join({ playerData, byType }) {
    const client = new Client(address, { timeoutMs: 30_000 })
    room = await (byType ? client.joinOrCreate("game", { private: true, playerData }) : client.join(roomId, { playerData }))
    room.onMessage("*", (data, type) => heard.push([type, data]))
    room.onStatus((status, { error, uncertain, unsent }) => {
      givenBack.push(...[...uncertain, ...unsent].map(({ type }) => type))
      if (status === "left") reason = error?.detail
    })
  },
  leave: () => void room.leave(),
  send: ({ type, data }) => assert(room.send(type, data)),
  ask: ({ type, data }) => room.request(type, data),
  expect: () => ({ heard: heard.splice(0), givenBack: givenBack.splice(0), state: room.state, reason }),
})
