// Players who meet through the queue of the server whose address is the argument.
import assert from "node:assert/strict"
import { Client } from "../../src/gateway/web/roomraft.js"

const client = new Client(process.argv[2], { singleSearch: false })

const leaving = new AbortController()
const impatient = client.findMatch("relay", { signal: leaving.signal, onWait: ({ players }) => players && leaving.abort() })
await assert.rejects(impatient, { name: "AbortError" })

const [party, statuses] = [{ code: "friends", size: 2 }, []]
const [ada, ben] = await Promise.all([
  client.findMatch("relay", { party, skill: 1200, onWait: (status) => statuses.push(status) }),
  client.findMatch("relay", { party, skill: 1250 }),
])
assert.deepEqual([ada.id, ada.team, Object.keys(statuses[0]).sort()], [ben.id, 0, ["players", "waitedMs"]])
const cy = await client.findMatch("relay", { skill: 1200 })
const heard = new Promise((resolve) => ada.onMessage("wave", resolve))
cy.send("wave", "hello")
assert.deepEqual(await heard, { from: cy.playerId, data: "hello" })
assert.equal((await client.info(ada.id)).playerCount, 3)
await Promise.all([ada.leave(), ben.leave(), cy.leave()])
await assert.rejects(client.findMatch("unheard-of"), { code: "NOT_FOUND", reason: "unknown" })
