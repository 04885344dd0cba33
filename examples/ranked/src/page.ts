import { client, playerId } from "./client"

for (;;) {
  try {
    await showMenu()
    await playDuel()
  } catch (error) {
    setText("news", `${(error as Error).message} (click to go on)`)
    await new Promise((resolve) => addEventListener("click", resolve, { once: true }))
    setText("news", "")
  }
}

/** Returns when the player wants to play. */
async function showMenu() {
  const profile = await client.joinNamed("profile", playerId)
  profile.onState(({ name, rating, wins, losses }) => setText("profile", `${name}: ${rating} points, ${wins} won, ${losses} lost`))
  const field = element<HTMLInputElement>("name")
  field.onchange = () => profile.request("rename", field.value).catch(showError)
  // The game goes on while the board is away.
  const board = joinBoard().catch(() => setText("best", "The board is not available."))

  element("menu").hidden = false
  const lost = await new Promise<Error | void>((resolve) => {
    element("play").onclick = () => resolve()
    profile.onStatus((status, { error }) => status === "left" && resolve(error))
  })
  element("menu").hidden = true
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

async function playDuel() {
  setText("news", "Looking for an opponent …")
  // After a reload, the same search resumes the duel.
  const duel = await client.findMatch<"duel">("duel")
  duel.onState(({ seats, round }) => {
    setText("news", round ? `Round ${round}` : "Waiting for your opponent …")
    setList("seats", seats.map(({ id, name, rating, score, lastSign }) =>
      `${name} (${id === playerId ? "you, " : ""}${rating}): ${score} ${lastSign ?? ""}`))
    element<HTMLFieldSetElement>("signs").disabled = !round || seats.some(({ id, isReady }) => id === playerId && isReady)
  })
  for (const button of element("signs").querySelectorAll("button")) {
    button.onclick = () => duel.request("show", button.value).catch(showError)
  }
  const clock = setInterval(() => setText("round", `${Math.ceil((duel.timeLeft("round") ?? 0) / 1000)} s`), 200)

  element("duel").hidden = false
  const reason = await new Promise((resolve) => duel.onStatus((status, { error }) => status === "left" && resolve(error?.message)))
  element("duel").hidden = true
  clearInterval(clock)
  const { result } = duel.state
  setText("news", result ? `You have ${result.winner === playerId ? "won" : "lost"} ${result.points} points.` : String(reason))
}

function element<Kind extends HTMLElement>(id: string) {
  return document.getElementById(id) as Kind
}

function setText(id: string, text: string) {
  element(id).textContent = text
}

function setList(id: string, lines: string[]) {
  element(id).replaceChildren(...lines.map((textContent) => Object.assign(document.createElement("li"), { textContent })))
}

function showError(error: Error) {
  setText("news", error.message)
}
