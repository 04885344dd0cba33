// Crazy Eights. Play a card of the top card's suit or rank, or any eight; or else draw. The first empty hand wins.
import { checked, defineRoom, type RoomContext } from "roomraft/room"
import * as v from "valibot"

const HAND_SIZE = 5
const TURN_MS = 20_000
const SUITS = ["♠", "♥", "♦", "♣"]
const RANKS = ["7", "8", "9", "10", "J", "Q", "K", "A"]
const CARDS = SUITS.flatMap((suit) => RANKS.map((rank) => suit + rank))

class Seat {
  isAway = false
  hand: string[] = []

  constructor(readonly id: string, readonly name: string) {}

  discard(card: string) {
    this.hand = this.hand.filter((held) => held !== card)
  }
}

interface State {
  seats: Seat[]
  deck: string[]
  /** The played cards, with the top one first. */
  pile: string[]
  /** The id of the player whose turn it is; `null` between rounds. */
  turn: string | null
  winner: string | null
}
type Table = RoomContext<State>

export default defineRoom({
  settings: { maxPlayers: 4, shownTimers: ["turn"] },
  classes: { Seat },
  // Only this survives a crash.
  state: (): State => ({ seats: [], deck: [], pile: [], turn: null, winner: null }),

  onJoin(room, { id, data }) {
    if (typeof data.name !== "string") return room.refuse("Enter a name.")
    room.state.seats.push(new Seat(id, data.name.slice(0, 20)))
  },
  onDisconnect: (room, player) => (seatOf(room.state, player.id).isAway = true),
  onReconnect: (room, player) => (seatOf(room.state, player.id).isAway = false),
  onLeave(room, player) {
    const { state } = room
    if (state.turn === player.id) passTurn(room)
    state.pile.push(...seatOf(state, player.id).hand)
    state.seats = state.seats.filter((seat) => seat.id !== player.id)
    if (state.turn && state.seats.length === 1) finish(room, state.seats[0].name)
  },

  inputs: {
    deal(room) {
      const { state } = room
      if (state.turn) return room.refuse("The round is not over.")
      if (state.seats.length < 2) return room.refuse("Wait for a second player.")
      state.deck = shuffled(CARDS)
      state.pile = state.deck.splice(0, 1)
      state.winner = null
      for (const seat of state.seats) seat.hand = state.deck.splice(0, HAND_SIZE)
      room.lock()
      passTurn(room)
    },
    play: checked(v.object({ card: v.string() }), (room, player, { card }) => {
      const { state } = room
      if (!playable(state, player.id).includes(card)) {
        return room.refuse("You cannot play that card now.")
      }
      const seat = seatOf(state, player.id)
      seat.discard(card)
      state.pile.unshift(card)
      if (seat.hand.length === 0) finish(room, seat.name)
      else passTurn(room)
    }),
    draw(room, player) {
      if (room.state.turn !== player.id) return room.refuse("It is not your turn.")
      return drawAndPass(room, player.id)
    },
  },
  onTimer: (room, _name, playerId: string) => drawAndPass(room, playerId),

  view: ({ seats, pile, turn, winner }) => ({
    seats: seats.map(({ hand, ...seat }) => ({ ...seat, cards: hand.length })),
    top: pile.at(0),
    turn,
    winner,
  }),
  viewFor: (state, playerId) => ({
    hand: seatOf(state, playerId).hand,
    playable: playable(state, playerId),
  }),
})

function seatOf(state: State, playerId: string) {
  return state.seats.find((seat) => seat.id === playerId)!
}

function playable(state: State, playerId: string) {
  if (state.turn !== playerId) return []
  const [top] = state.pile
  const fits = (card: string) => card[0] === top[0] || [top.slice(1), "8"].includes(card.slice(1))
  return seatOf(state, playerId).hand.filter(fits)
}

/** Returns the card, unless the players hold all of them. */
function drawAndPass(room: Table, playerId: string) {
  const { state } = room
  if (state.deck.length === 0) state.deck = shuffled(state.pile.splice(1))
  const card = state.deck.pop()
  if (card) seatOf(state, playerId).hand.push(card)
  passTurn(room)
  return card
}

function passTurn(room: Table) {
  const { seats, turn } = room.state
  const next = seats[(seats.findIndex((seat) => seat.id === turn) + 1) % seats.length]
  room.state.turn = next.id
  room.setTimer("turn", TURN_MS, next.id)
  room.save()
}

function finish(room: Table, winner: string) {
  room.state.turn = null
  room.state.winner = winner
  room.cancelTimer("turn")
  room.unlock()
  room.save()
}

function shuffled(cards: string[]) {
  const rest = [...cards]
  return cards.flatMap(() => rest.splice(Math.floor(Math.random() * rest.length), 1))
}
