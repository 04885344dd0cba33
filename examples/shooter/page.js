// The page: `?name=Ada`, `?bots=0`, `?ping=0`, `?servers=a:3000,b:3000`, and `?watch=ROOM` for a spectator.
import { createClient, showStatus } from "/roomraft.js"
import { interpolate, predict, serverClock } from "/roomraft-steps.js"
import { HEIGHT, reach, step, WIDTH } from "./rules.js"
import { Scene } from "./scene.js"
import { slowSocket } from "./slow_socket.js"

/** @typedef {import("./types").Body} Body */
/**
 * @typedef {object} Shooter
 * @property {import("./types").Board} state
 * @property {import("./types").View} own
 * @property {import("./types").Input} inputs
 * @property {import("./types").Keys} step
 * @property {{ shot: import("./types").Shot }} messages
 */

const element = (/** @type {string} */ id) => /** @type {HTMLInputElement} */ (document.getElementById(id))
const query = new URLSearchParams(location.search)
element("ping").value = query.get("ping") ?? "120"
const WebSocket = slowSocket(() => element("ping").valueAsNumber)

/** @type {import("/roomraft.js").Client<import("/roomraft.js").ReadonlyRooms<{ shooter: Shooter }>>} */
const client = createClient(query.get("servers")?.split(",") ?? location.host, { WebSocket })
const [watched, bots] = [query.get("watch"), query.get("bots")]
const options = { playerData: { name: query.get("name") }, options: { bots: bots && Number(bots) } }
const room = await (watched ? client.watch(watched) : client.joinOrCreate("shooter", options)).catch((error) => {
  element("news").textContent = error.message
  throw error
})
showStatus(room)

const scene = new Scene(/** @type {HTMLCanvasElement} */ (document.querySelector("canvas")))
/** @type {{ held: Set<string>, pressed: Set<string>, aim: () => number }} */
const controls = { held: new Set(), pressed: new Set(), aim: () => 0 }
const jumpCounter = "teleports"
const me = watched ? undefined : predict(room, { read: ({ own }) => own?.me, step, input, jumpCounter })
const others = interpolate(room, ({ own }) => own?.fighters ?? {}, { delayMs: "auto", angles: { aim: 2 * Math.PI }, jumpCounter })
const clock = serverClock(room)
/** As they were drawn last. */
let fighters = others.value()
// To look at in the browser's console.
Object.assign(globalThis, { room, me, others, controls })

/** @param {Body | null | undefined} body */
function input(body) {
  // A short click begins and ends between two steps.
  const down = new Set([...controls.held, ...controls.pressed])
  controls.pressed.clear()
  const key = (/** @type {string[]} */ ...codes) => Number(codes.some((code) => down.has(code)))
  const dx = key("KeyD", "ArrowRight") - key("KeyA", "ArrowLeft")
  const dy = key("KeyS", "ArrowDown") - key("KeyW", "ArrowUp")
  if (!body || body.reload > 0 || !key("Space", "Pointer")) return { dx, dy }
  const fire = controls.aim()
  const targets = Object.entries(fighters).flatMap(([id, fighter]) => (id === room.playerId ? [] : fighter))
  scene.addBeam(room.playerId, body, fire, reach(body, fire, targets))
  return { dx, dy, fire }
}

room.onMessage("shot", (shot) => {
  const show = () => {
    if (shot.by !== room.playerId) scene.addBeam(shot.by, shot, shot.aim, shot.length)
    if (shot.hit) scene.addHit(shot, shot.hit === room.playerId)
  }
  if (shot.by === room.playerId) show()
  else others.whenShown(show)
})

function frame() {
  requestAnimationFrame(frame)
  const [body, own] = [me?.value(), room.own?.fighters[room.playerId]]
  fighters = others.value()
  if (body && own) fighters = { ...fighters, [room.playerId]: { ...own, x: body.x, y: body.y, aim: controls.aim() } }
  scene.draw(fighters, room.playerId, body ?? { x: WIDTH / 2, y: HEIGHT / 2 }, body ? 760 : HEIGHT + 100)
}
frame()

/** @type {{ at: number, correctedBy: number, server: string | null } | undefined} */
let outage
let newsUntil = 0

function tell() {
  const [{ best, server }, now] = [room.state, performance.now()]
  const rows = best.map(([name, score]) => Object.assign(document.createElement("li"), { textContent: `${name}: ${score}` }))
  element("best").replaceChildren(...rows)
  element("link").textContent = `${server ? `Server ${server}, round` : "Round"} trip ${Math.round(clock.roundTripMs() ?? 0)}\u00a0ms`
  element("kill").hidden = !server || !me
  element("kill").disabled = Boolean(outage) || now < newsUntil
  if (outage && server !== outage.server && !me?.isStalled) {
    const [seconds, moved] = [(now - outage.at) / 1000, Math.round((me?.correctedBy ?? 0) - outage.correctedBy)]
    element("news").textContent = `${server} took over from ${outage.server} in ${seconds.toFixed(1)} s. That moved you by ${moved} px.`
    ;[outage, newsUntil] = [undefined, now + 6_000]
  } else if (room.status === "left") {
    element("news").textContent = "The match is gone. Reload the page."
  } else if (now > newsUntil) {
    element("news").textContent = me?.isStalled || room.status !== "playing" ? "Waiting for the server …" : ""
    // A server that is back at once may get its room again.
    if (outage && now > outage.at + 10_000) outage = undefined
  }
}
setInterval(tell, 100)

element("kill").onclick = () => {
  outage = { at: performance.now(), correctedBy: me?.correctedBy ?? 0, server: room.state.server }
  room.send("crash")
}

/** @param {string} code */
function press(code) {
  controls.held.add(code)
  controls.pressed.add(code)
}

/** @param {PointerEvent} event */
function aimAt({ clientX, clientY }) {
  controls.aim = () => Math.atan2(clientY - innerHeight / 2, clientX - innerWidth / 2)
}

onkeydown = (event) => {
  if (event.code === "KeyK") element("kill").click()
  if (/^(Arrow|Space)/.test(event.code)) event.preventDefault()
  if (!controls.held.has(event.code)) press(event.code)
}
onkeyup = ({ code }) => controls.held.delete(code)
onblur = () => controls.held.clear()
onpointerup = () => controls.held.delete("Pointer")
scene.canvas.onpointerdown = (/** @type {PointerEvent} */ event) => {
  aimAt(event)
  press("Pointer")
}
onpointermove = aimAt
