// The heartbeats of the browser client, on a plain socket.
import { Heartbeat } from "../../src/sdk/js/src/heartbeat.js"

const HEARTBEAT = 9

/**
 * Keeps a random phase, as a real player does. Timers of `setInterval` merge whenever this process stalls, which would
 * save the servers wake-ups.
 * @param {() => void} action
 */
export function everySecond(action, due = performance.now() + Math.random() * 1000) {
  const fire = () => {
    action()
    everySecond(action, due + 1000)
  }
  setTimeout(fire, Math.max(1, due - performance.now()))
}

/**
 * @param {import("ws").WebSocket} socket
 * @param {() => number} sentCount How many messages the player has sent.
 */
export function startHeartbeats(socket, sentCount) {
  const heartbeat = new Heartbeat()
  let confirmedCount = 0
  socket.on("patch", () => heartbeat.onPacket())
  socket.on("message", (data, isBinary) => {
    const [kind, number] = isBinary ? [] : JSON.parse(String(data))
    if (kind === HEARTBEAT) confirmedCount = Math.max(confirmedCount, heartbeat.onReply(performance.now(), number))
    else heartbeat.onPacket()
  })
  everySecond(() => {
    const action = heartbeat.tick(sentCount() > confirmedCount ? sentCount() : 0, 1)
    if (action === "silent") throw new Error("a server does not answer its heartbeats")
    if (action) socket.send(JSON.stringify([HEARTBEAT, heartbeat.onSent(performance.now(), sentCount(), 0, action === "check")]))
  })
}
