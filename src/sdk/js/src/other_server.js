import { Link } from "./link.js"

/**
 * Asks the next of the other servers whether it takes players, and returns its URL if so.
 * @param {import("./client.js").Config} config
 * @param {string} ownUrl If it is the only one, a new connection may still reach another server.
 */
export async function probeOtherServer(config, ownUrl) {
  const url = config.addresses.ordered().find((other) => other !== ownUrl) ?? ownUrl
  // So the next probe takes another address, unless this one succeeds.
  config.addresses.onFailed(url)
  let link
  try {
    link = new Link(config, url)
    await link.opened
    return (await link.request("CheckServer", {})).ready ? url : undefined
  } catch {
    return undefined
  } finally {
    link?.close()
  }
}
