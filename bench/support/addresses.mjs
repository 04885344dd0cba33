// Addresses for the nodes of the benchmarks in JavaScript.
import { once } from "node:events"
import { createServer } from "node:net"

export async function freeAddress() {
  const listener = createServer().listen(0, "127.0.0.1")
  await once(listener, "listening")
  const { port } = /** @type {import("node:net").AddressInfo} */ (listener.address())
  await once(listener.close(), "close")
  return `127.0.0.1:${port}`
}
