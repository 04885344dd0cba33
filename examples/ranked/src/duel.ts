// Rock, paper, scissors. The first to win two rounds takes rating points from the other.
import { defineRoom, type RoomContext } from "roomraft/room"
import type { Entry } from "./board"
import type { Profile } from "./profile"

const ROUNDS_TO_WIN = 2
const ROUND_MS = 20_000
const POINTS_MAX = 32
/** Each beats the one before it. */
const SIGNS = ["rock", "paper", "scissors"]

interface Seat { id: string; name: string; rating: number; score: number; sign: string | null; lastSign: string | null; isAway: boolean; hasPlayed: boolean }
interface State {
  seats: Seat[]
  /** From 1; 0 until the opponent has come. */
  round: number
  result: { winner: string; loser: string; points: number } | null
}
type Duel = RoomContext<State>

export default defineRoom({
  settings: { matchSize: 2, teams: 2, profile: "profile", shownTimers: ["round"] },
  state: (): State => ({ seats: [], round: 0, result: null }),

  onCreate: startClock,
  onJoin(room, { id }, { name, skill }: Profile) {
    room.state.seats.push({ id, name, rating: skill, score: 0, sign: null, lastSign: null, isAway: false, hasPlayed: false })
    if (room.state.seats.length < 2) return
    room.lock()
    nextRound(room)
  },
  onDisconnect: (room, player) => (seatOf(room.state, player.id).isAway = true),
  onReconnect: (room, player) => (seatOf(room.state, player.id).isAway = false),
  onLeave(room, player) {
    if (room.state.result) return
    const others = room.state.seats.filter(({ id }) => id !== player.id)
    if (room.state.round === 0) room.state.seats = others
    // Players also leave when an operator ends the room. No timer fires then, so nobody loses points.
    else if (room.timeLeft("forfeit") === undefined) room.setTimer("forfeit", 0, others[0].id)
  },

  inputs: {
    show(room, player, sign: string) {
      const seat = seatOf(room.state, player.id)
      if (!SIGNS.includes(sign)) return room.refuse("There is no such sign.")
      if (room.state.round === 0 || seat.sign) return room.refuse("Wait for the next round.")
      Object.assign(seat, { sign, hasPlayed: true })
      if (room.state.seats.every((each) => each.sign)) endRound(room)
    },
  },
  onTimer(room, name, data) {
    if (name === "forfeit") finish(room, seatOf(room.state, data))
    else onDeadline(room)
  },

  view: (state) => ({ ...state, seats: state.seats.map(({ sign, ...seat }) => ({ ...seat, isReady: sign !== null })) }),
})

function seatOf(state: State, playerId: string) {
  return state.seats.find(({ id }) => id === playerId)!
}

/** One timer limits the wait for the opponent, and each round. */
function startClock(room: Duel) {
  room.setTimer("round", ROUND_MS)
}

function onDeadline(room: Duel) {
  const { seats, round } = room.state
  if (round === 0) room.dispose("Your opponent has not come. Please search again.")
  else if (!room.players.some((player) => player.connected)) room.dispose("Both players were disconnected. The duel is not rated.")
  else if (seats.some((seat) => seat.sign)) endRound(room)
  else room.dispose("Nobody has played.")
}

function nextRound(room: Duel) {
  room.state.round++
  startClock(room)
  // No crash may repeat a round whose signs the players have seen.
  room.save()
}

function endRound(room: Duel) {
  const { seats } = room.state
  const winner = seats.find((seat, index) => beats(seat.sign, seats[1 - index].sign))
  for (const seat of seats) Object.assign(seat, { sign: null, lastSign: seat.sign })
  if (winner && ++winner.score === ROUNDS_TO_WIN) finish(room, winner)
  else nextRound(room)
}

function beats(sign: string | null, other: string | null) {
  return sign !== null && (other === null || SIGNS.at(SIGNS.indexOf(sign) - 1) === other)
}

function finish(room: Duel, winner: Seat) {
  const loser = room.state.seats.find((seat) => seat !== winner)!
  // Cancel can always cross the join.
  if (!loser.hasPlayed) return room.dispose("One player has not played. The duel is not rated.")
  // Elo: a win against a better player gives more.
  const points = Math.round(POINTS_MAX / (1 + 10 ** ((winner.rating - loser.rating) / 400)))
  room.state.result = { winner: winner.id, loser: loser.id, points }
  room.request(`profile:${winner.id}`, "result", { hasWon: true, points })
  room.request(`profile:${loser.id}`, "result", { hasWon: false, points: -points })
  room.request("board:main", "result", [entry(winner, points), entry(loser, -points)])
  room.dispose("The duel is over.")
}

function entry({ id, name, rating }: Seat, points: number): Entry {
  return { id, name, rating: rating + points, time: Date.now() }
}
