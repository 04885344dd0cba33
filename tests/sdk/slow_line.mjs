// Sends a large message over a slow line in each direction. The argument is the server's address.
import assert from "node:assert/strict"
import { once } from "node:events"
import { connect, createServer } from "node:net"
import { Client } from "../../src/gateway/web/roomraft.js"

const DRAWING = "x".repeat(400_000)
const address = process.argv[2]

/** Forwards 512 kbit/s. @param {import("node:net").Socket} from @param {import("node:net").Socket} to */
function throttle(from, to) {
  let buffered = Buffer.alloc(0)
  from.on("data", (data) => (buffered = Buffer.concat([buffered, data])))
  setInterval(() => {
    to.write(buffered.subarray(0, 6_400))
    buffered = buffered.subarray(6_400)
  }, 100)
}

const proxy = createServer((player) => {
  const server = connect(new URL(`ws://${address}`).port, "127.0.0.1")
  throttle(player, server)
  throttle(server, player)
})
await once(proxy.listen(0, "127.0.0.1"), "listening")

/** @param {"upload" | "download"} direction */
async function transfer(direction) {
  const fast = await new Client(address).joinOrCreate("relay", { private: true })
  const slow = await new Client(`127.0.0.1:${proxy.address().port}`).join(fast.id)
  slow.onStatus((_, { error }) => assert.fail(`${direction}: ${error}`))
  const [from, to] = direction === "upload" ? [slow, fast] : [fast, slow]
  assert.equal(from.send("oversize", DRAWING.repeat(3)), false)
  from.send("drawing", DRAWING)
  from.send("done")
  const [drawing] = await Promise.all(["drawing", "done"].map((type) => new Promise((resolve) => to.onMessage(type, resolve))))
  assert.equal(drawing.data, DRAWING)
}

setTimeout(() => assert.fail("the messages did not arrive"), 60_000)
await Promise.all([transfer("upload"), transfer("download")])
process.exit()
