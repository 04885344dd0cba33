import { createInterface } from "node:readline"

/** Calls the handler of each order on stdin, and prints its reply. See `Order` in scenario.rs. */
export async function obey(handlers) {
  for await (const line of createInterface(process.stdin)) {
    const order = JSON.parse(line)
    console.log(`reply ${JSON.stringify((await handlers[order.do](order)) ?? null)}`)
  }
  process.exit()
}
