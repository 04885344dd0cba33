// The back/forward cache. Chrome keeps the sockets of a cached page open, and answers the server's pings for it. Its player
// would stay connected, so all connections close, and new ones wait until the page is shown again.

/** @type {Set<{ close: (reason: string) => void }>} The connections of all clients of this page. */
export const links = new Set()
/** @type {Promise<void> | undefined} Set while the page is in the cache. */
export let untilShown
let endWait = () => {}

/** A repeated call adds no listener. */
export function watchPageCache() {
  globalThis.addEventListener?.("pagehide", onHide)
  globalThis.addEventListener?.("freeze", closeLinks, true)
  globalThis.addEventListener?.("pageshow", onShow)
}

/** @param {PageTransitionEvent} event */
function onHide({ persisted }) {
  if (!persisted) return
  untilShown ??= new Promise((resolve) => (endWait = resolve))
  // The page's own handlers may still send or leave. After them, Chrome runs no timer, but fires `freeze`.
  setTimeout(closeLinks)
}

function closeLinks() {
  // A tab that is only frozen keeps its connections.
  if (untilShown) for (const link of Array.from(links)) link.close("the connection was closed while another page was open")
}

function onShow() {
  untilShown = undefined
  endWait()
}
