import { useState } from "react"
import { useOwn, useRoom, useRoomState, useStatus, useTimeLeft } from "roomraft/react"
import { client, type CardsRoom } from "./client"

export function App() {
  // A reloaded tab joins at once. A new one proposes the last name, with which a player gets its seat back.
  const [playerData, setPlayerData] = useState({ name: sessionStorage.getItem("name") ?? "" })
  const join = (signal: AbortSignal) => client.joinOrCreate("cards", { playerData, signal })
  const { room, error } = useRoom(playerData.name ? join : null, [playerData])

  function enter(form: FormData) {
    const name = String(form.get("name")).trim()
    for (const storage of [sessionStorage, localStorage]) storage.setItem("name", name)
    setPlayerData({ name })
  }

  if (room) return <Table room={room} />
  if (playerData.name && !error) return <p>Joining …</p>
  return (
    <form action={enter}>
      <input name="name" placeholder="Your name" defaultValue={localStorage.getItem("name") ?? ""} maxLength={20} required />
      <button>Play</button>
      <p role="alert">{error?.message}</p>
    </form>
  )
}

function Table({ room }: { room: CardsRoom }) {
  const { seats, top, turn, winner } = useRoomState(room)
  const own = useOwn(room)
  const status = useStatus(room)
  const seconds = Math.ceil((useTimeLeft(room, "turn") ?? 0) / 1000)
  const [problem, setProblem] = useState("")
  const report = (request: Promise<unknown>) => request.then(() => "", (error) => error.message).then(setProblem)
  const play = (card: string) => report(room.request("play", { card }))

  return (
    <>
      <ul>
        {seats.map(({ id, name, cards, isAway }) => (
          <li key={id} aria-current={id === turn}>
            {name}{id === room.playerId && " (you)"}{isAway && " (away)"}
            <span>{id === turn && `${seconds} s · `}{cards} in hand</span>
          </li>
        ))}
      </ul>
      {winner !== null && <h2>{winner} has won</h2>}
      <section id="pile">
        {top && <Card card={top} />}
        {turn ? (
          <button disabled={turn !== room.playerId} onClick={() => report(room.request("draw"))}>Draw</button>
        ) : (
          <button onClick={() => report(room.request("deal"))}>Deal</button>
        )}
      </section>
      <section id="hand">
        {own?.hand.map((card) => (
          <Card key={card} card={card} onPlay={own.playable.includes(card) ? play : undefined} />
        ))}
      </section>
      <p role="alert">{status === "reconnecting" ? "Reconnecting …" : problem}</p>
    </>
  )
}

function Card({ card, onPlay }: { card: string; onPlay?: (card: string) => void }) {
  return <button className="card" data-suit={card[0]} disabled={!onPlay} onClick={() => onPlay?.(card)}>{card}</button>
}
