// The lobby, the queue and the chat, and a match on a canvas.
import { createClient, RoomraftError } from "/roomraft.js"

/** @typedef {import("/roomraft.js").Room} Room */
/** @typedef {{ name: string, x: number, y: number, seconds_it: number }} Runner */

/** @type {Record<string, [number, number]>} */
const KEYS = { ArrowLeft: [-1, 0], ArrowRight: [1, 0], ArrowUp: [0, -1], ArrowDown: [0, 1] }
/** @type {Record<string, string>} */
const REFUSALS = { full: "That room is full.", locked: "That room is locked.", unknown: "That room does not exist any more." }

const client = createClient(location.host)
const canvas = /** @type {HTMLCanvasElement} */ (document.querySelector("canvas"))
const pen = /** @type {CanvasRenderingContext2D} */ (canvas.getContext("2d"))
/** @type {Set<string>} */
const held = new Set()
/** @type {Map<string, { x: number, y: number }>} Where runners are drawn: they glide between two states. */
const drawn = new Map()
/** @type {Record<string, string>} */
let saved = {}
try {
  saved = localStorage
} catch {
  // A frame may have none.
}
const playerData = { name: saved.name ?? "" }
/** @type {Room | undefined} */
let hall
/** @type {Room | undefined} */
let match
/** @type {(() => void) | undefined} */
let stopWatching
/** When the match's last state came. */
let heardAt = 0
let direction = { dx: 0, dy: 0 }

/** @param {string} id */
function element(id) {
  return /** @type {HTMLInputElement} */ (document.getElementById(id))
}

/** @param {string} screen @param {string} status */
function show(screen, status = "") {
  for (const id of ["enter", "lobby", "queue", "match"]) element(id).hidden = id !== screen
  element("side").hidden = screen === "enter"
  element("status").textContent = status
}

/** @param {string} id @param {(string | Node)[]} items */
function fill(id, items) {
  const rows = items.map((item) => {
    const row = document.createElement("li")
    row.append(item)
    return row
  })
  element(id).replaceChildren(...rows)
}

/** @param {unknown} error */
function describe(error) {
  return error instanceof RoomraftError ? (REFUSALS[error.reason ?? ""] ?? error.message) : ""
}

function showChat() {
  /** @type {[string, string][]} */
  const lines = (match ?? hall)?.state.chat ?? []
  fill("chat", lines.map(([name, text]) => `${name}: ${text}`))
}

async function joinHall(newSeat = false) {
  hall = await client.join("hall", { playerData, newSeat })
  hall.onState((/** @type {{ best: [string, number][] }} */ { best }) => {
    fill("best", best.map(([name, wins]) => `${name}: ${wins}`))
    showChat()
  })
  hall.onStatus((status, { error }) => {
    if (status !== "left") return
    hall = undefined
    if (!match) show("enter", describe(error))
  })
}

/** @param {string} name */
async function enterLobby(name) {
  // A seat keeps the name that it was taken with.
  const isRenamed = name !== playerData.name
  saved.name = playerData.name = name
  await joinHall(isRenamed)
  stopWatching ??= await client.watchRooms({ type: "tag", hasSpace: true }, (rooms) => fill("rooms", rooms.map(joinButton)))
  show("lobby")
  if (location.hash) play(client.join(location.hash.slice(1), { playerData }))
}

/** @param {import("/roomraft.js").RoomInfo} room */
function joinButton({ roomId, playerCount, maxPlayers }) {
  const onclick = () => play(client.join(roomId, { playerData }))
  return Object.assign(document.createElement("button"), { textContent: `Join: ${playerCount} of ${maxPlayers}`, onclick })
}

function findMatch() {
  const [code, leaving] = [element("party").value.trim(), new AbortController()]
  element("cancel").onclick = () => leaving.abort()
  const onWait = (/** @type {import("/roomraft.js").QueueStatus} */ { expectedMs, party: friends }) => {
    if (friends && friends.waiting < friends.size) return show("queue", "Waiting for your friend …")
    show("queue", `Looking for players${expectedMs ? `, usually for ${Math.ceil(expectedMs / 1000)} s` : ""} …`)
  }
  const party = code ? { code, size: 2 } : undefined
  play(client.findMatch("tag", { party, playerData, onWait, newSeat: true, signal: leaving.signal }))
}

/** @type {Promise<Room> | undefined} */
let latest

/** @param {Promise<Room>} joining */
async function play(joining) {
  latest = joining
  show("", "Joining …")
  try {
    match = await joining
  } catch (error) {
    // After a double click, the second search goes on.
    if (joining === latest) backToLobby(error)
    return
  }
  history.replaceState(null, "", `#${match.id}`)
  show("match", "Run with the arrow keys or the pointer. To invite a friend, send this page's address.")
  match.onState((_, changes) => "chat" in changes && showChat())
  match.onState(() => (heardAt = performance.now()))
  // A crash can undo the last message.
  match.onRollback(() => steer(direction))
  match.onMessage("won", ({ name, place }) => show("match", `${name} wins${place ? `, and is number ${place}` : ""}.`))
  match.onStatus((status, { error }) => {
    if (status === "left") backToLobby(error)
    if (error?.reason === "unfilled") findMatch()
  })
}

/** @param {unknown} error */
function backToLobby(error) {
  match = undefined
  direction = { dx: 0, dy: 0 }
  drawn.clear()
  history.replaceState(null, "", location.pathname)
  show("lobby", describe(error))
  showChat()
  if (!hall) joinHall().catch((failure) => show("enter", describe(failure)))
}

/** @param {typeof direction} next */
function steer(next) {
  direction = next
  match?.send("steer", direction)
}

function steerByKeys() {
  const [dx, dy] = [0, 1].map((axis) => [...held].reduce((sum, key) => sum + KEYS[key][axis], 0))
  steer({ dx, dy })
}

/** @param {KeyboardEvent} event */
function onKey(event) {
  if (!match || !(event.key in KEYS) || (event.type === "keydown" && event.target instanceof HTMLInputElement)) return
  event.preventDefault()
  if (event.type === "keydown") held.add(event.key)
  else held.delete(event.key)
  if (!event.repeat) steerByKeys()
}

/** @param {PointerEvent} event */
function steerByPointer({ offsetX, offsetY, buttons }) {
  const own = drawn.get(match?.playerId ?? "")
  if (!own || !buttons) return
  const scale = canvas.width / canvas.clientWidth
  const angle = Math.atan2(offsetY * scale - own.y, offsetX * scale - own.x)
  steer({ dx: Math.cos(angle), dy: Math.sin(angle) })
}

function draw() {
  requestAnimationFrame(draw)
  // A relayed player stays connected, but in a round the state changes with each tick.
  const isSilent = Boolean(match?.state.it) && performance.now() - heardAt > 500
  element("outage").hidden = !isSilent && (match ?? hall)?.status !== "reconnecting"
  if (!match) return
  const { it, round } = match.state
  /** @type {[string, Runner][]} */
  const runners = Object.entries(match.state.runners)
  const seconds = Math.ceil((match.timeLeft("phase") ?? 0) / 1000)
  const phase = it ? `Round ${round}: ${seconds} s` : `Next round in ${seconds} s`
  element("round").textContent = runners.length < 2 ? "Waiting for a second player" : phase
  pen.clearRect(0, 0, canvas.width, canvas.height)
  for (const [id, { name, x, y, seconds_it }] of runners) {
    const before = drawn.get(id) ?? { x, y }
    const at = { x: before.x + (x - before.x) * 0.3, y: before.y + (y - before.y) * 0.3 }
    drawn.set(id, at)
    const ownColor = id === match.playerId ? "#5bc0eb" : "#c8d0e0"
    pen.fillStyle = id === it ? "#ef5350" : ownColor
    pen.beginPath()
    pen.arc(at.x, at.y, 21, 0, 2 * Math.PI)
    pen.fill()
    pen.fillStyle = ownColor
    pen.textAlign = at.x < canvas.width / 2 ? "left" : "right"
    pen.fillText(`${name}, ${Math.round(seconds_it)} s`, at.x, at.y + (at.y < 70 ? 50 : -30))
  }
}

element("name").value = playerData.name
element("enter").onsubmit = (event) => {
  event.preventDefault()
  show("", "Joining …")
  enterLobby(element("name").value.trim()).catch((error) => show("enter", describe(error)))
}
element("say").onsubmit = (event) => {
  event.preventDefault()
  const [room, input] = [match ?? hall, element("message")]
  room?.request("chat", input.value).catch((error) => (element("status").textContent = describe(error)))
  input.value = ""
}
element("find").onclick = findMatch
element("private").onclick = () => play(client.joinOrCreate("tag", { private: true, newSeat: true, playerData }))
element("open").onclick = () => play(client.joinOrCreate("tag", { playerData }))
element("leave").onclick = () => match?.leave()
addEventListener("keydown", onKey)
addEventListener("keyup", onKey)
addEventListener("blur", () => (held.clear(), steerByKeys()))
canvas.onpointerdown = canvas.onpointermove = steerByPointer
canvas.onpointerup = steerByKeys
pen.font = "24px system-ui"
draw()
