// `showStatus`: the one part of the client that draws on the page.
import { isTemporary } from "./error.js"

/** A move of the room takes less, and deserves no notice. */
const RECONNECT_NOTICE_MS = 1_000
const STYLE =
  "position:fixed;left:0;right:0;bottom:0;z-index:2147483647;padding:.8em;text-align:center;font:16px system-ui,sans-serif;color:#fff;background:#8c1d18"

/** @type {typeof import("roomraft").showStatus} */
export function showStatus(room) {
  const { document, location } = globalThis
  const bar = Object.assign(document.createElement("div"), { className: "roomraft-status" })
  bar.setAttribute("role", "alert")
  bar.style.cssText = STYLE
  const back = Object.assign(document.createElement("button"), { textContent: "Return", onclick: () => reload() })
  back.style.cssText = "font:inherit;margin-left:1em"
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  let timer
  const hide = () => {
    clearTimeout(timer)
    bar.remove()
  }
  const show = (/** @type {(string | Node)[]} */ ...content) => {
    bar.replaceChildren(...content)
    document.body.append(bar)
  }
  // If the page's server is down too, a reload would replace the game by the browser's error page.
  const reload = async () => {
    const isUp = globalThis.fetch(location.href, { method: "HEAD", cache: "no-store" }).then(({ status }) => status < 500, () => false)
    if (!location.protocol.startsWith("http") || (await isUp)) location.reload()
    else show("You are still offline.", back)
  }
  const unsubscribe = room.onStatus((status, { error }) => {
    hide()
    if (status === "reconnecting") timer = setTimeout(() => show("Reconnecting …"), RECONNECT_NOTICE_MS)
    if (status === "left" && error) show(isTemporary(error) ? "You are offline." : /** @type {Error} */ (error).message, back)
  })
  return () => {
    unsubscribe()
    hide()
  }
}
