import { showStatus, type Room, type RoomraftError } from "roomraft"
import { client, playerId } from "./client"
import { clickOn, element, setList, setText, showUntil } from "./elements"

type Duel = Awaited<ReturnType<typeof client.reconnect<"duel">>>

// All tabs of a browser are the same guest, and the newest takes the seat.
const tabs = new BroadcastChannel("tabs")
tabs.onmessage = () => setText("notice", "The game has moved here from your other tab.")

for (;;) {
  try {
    if (location.hash !== "#duel") await showMenu()
    const duel = await findDuel()
    if (duel) await playDuel(duel)
  } catch (error) {
    await offerReturn(error as RoomraftError)
  }
}

/** Returns when the player wants to play. */
async function showMenu() {
  const profile = await client.joinNamed("profile", playerId)
  profile.onState(({ name, rating, wins, losses }) => setText("profile", `${name}: ${rating} points, ${wins} won, ${losses} lost`))
  const field = element<HTMLInputElement>("name")
  field.onchange = () => profile.request("rename", field.value).then(() => setText("news", ""), showError)
  // The game goes on while the board is away.
  const board = joinBoard().catch(() => setText("best", "The board is not available."))

  const lost = await showUntil("menu", Promise.race([clickOn("play"), untilLeft(profile)]))
  element("last").hidden = true
  setText("notice", "")
  // The profile can sleep during the duel.
  profile.leave()
  board.then((room) => room?.leave())
  if (lost) throw lost
}

async function joinBoard() {
  const board = await client.joinNamed("board", "main")
  board.onState(({ best }) => setList("best", best.map(({ name, rating }) => `${name}: ${rating}`)))
  return board
}

/** Returns to the duel that the player is in, if there is one. */
async function findDuel() {
  setText("news", "Looking for an opponent …")
  const search = new AbortController()
  element("cancel").onclick = () => search.abort()
  try {
    return await showUntil("cancel", client.findMatch<"duel">("duel", { signal: search.signal }))
  } catch (error) {
    if (!search.signal.aborted) throw error
    setText("news", "")
    history.replaceState(null, "", "#")
  }
}

async function playDuel(duel: Duel) {
  // A reloaded page then skips the menu.
  history.replaceState(null, "", "#duel")
  duel.onState(() => drawDuel(duel))
  for (const button of element("signs").querySelectorAll("button")) {
    button.onclick = () => duel.request("show", button.value).catch(showError)
  }
  const clock = setInterval(() => drawClock(duel), 200)

  const end = await showUntil("duel", untilLeft(duel))
  clearInterval(clock)
  if (end?.code !== "REMOVED" || end.reason === "replaced") throw end
  history.replaceState(null, "", "#")
  const { result } = duel.state
  setText("news", result ? `You have ${result.winner === playerId ? "won" : "lost"} ${result.points} points.` : end.message)
  setList("last", seatLines(duel))
  element("last").hidden = !result
}

function drawDuel(duel: Duel) {
  const { seats, round } = duel.state
  setText("news", round ? `Round ${round}` : "Waiting for your opponent …")
  setList("seats", seatLines(duel))
  element<HTMLFieldSetElement>("signs").disabled = !round || seats.some(({ id, isReady }) => id === playerId && isReady)
}

function drawClock(duel: Duel) {
  const left = `${Math.ceil((duel.timeLeft("round") ?? 0) / 1000)} s`
  const away = duel.state.seats.find(({ id, isAway }) => isAway && id !== playerId)
  setText("round", away ? `${away.name} is away. The round ends in ${left}.` : left)
}

function seatLines(duel: Duel) {
  return duel.state.seats.map(({ id, name, rating, score, lastSign }) =>
    `${name} (${id === playerId ? "you, " : ""}${rating}): ${score} ${lastSign ?? ""}`)
}

async function offerReturn(error: RoomraftError) {
  const hasMoved = error.reason === "replaced"
  if (hasMoved) tabs.postMessage("moved")
  setText("notice", "")
  setText("news", hasMoved ? "The game has moved to your other tab." : isOffline(error) ? "You are offline." : error.message)
  await showUntil("return", clickOn("return"))
  setText("news", "")
}

/** Tells the player while the room reconnects. Resolves with the reason of the seat's end. */
async function untilLeft(room: Pick<Room, "onStatus">) {
  const hideStatus = showStatus(room)
  const reason = await new Promise<RoomraftError | undefined>((resolve) => room.onStatus((status, { error }) => status === "left" && resolve(error)))
  hideStatus()
  return reason
}

function isOffline({ code }: RoomraftError) {
  return ["CONNECTION_CLOSED", "TIMEOUT", "UNAVAILABLE", "RATE_LIMITED"].includes(code)
}

function showError(error: Error) {
  setText("news", error.message)
}
