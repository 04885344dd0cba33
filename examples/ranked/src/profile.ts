// A player's name and rating: one named room for each player, with the player's id as its key.
import { defineRoom } from "roomraft/room"

const DAY_MS = 86_400_000

/** What the queue and a duel learn about a player. */
export interface Profile { name: string; skill: number }
export interface Credit { hasWon: boolean; points: number }

export default defineRoom({
  settings: {
    named: true,
    // Long enough to change servers in an update.
    reconnectGraceMs: 5000,
    // A profile takes a place of --capacity until it sleeps.
    sleepAfterMs: 1000,
    expireAfterMs: 180 * DAY_MS,
  },
  state: () => ({ name: "Guest", rating: 1000, wins: 0, losses: 0 }),

  checkCreate: checkOwner,
  checkJoin: checkOwner,
  inputs: {
    rename(room, { id }, name: string) {
      if (typeof name !== "string" || !name.trim() || name.length > 20) return room.refuse("A name has 1 to 20 characters.")
      room.state.name = name.trim()
      room.save()
      if (room.state.wins + room.state.losses) room.request("board:main", "rename", { id, name: room.state.name, namedAt: Date.now() })
    },
  },

  onRemoteRequest(room, type, data) {
    const { state } = room
    if (type === "$profile") {
      // With attributes of their own, two friends could always meet.
      return { name: state.name, skill: state.rating, attributes: {} }
    }
    if (type !== "result") throw new Error(`unknown request ${type}`)
    const credit: Credit = data
    state.rating += credit.points
    state[credit.hasWon ? "wins" : "losses"]++
  },
})

function checkOwner(room: { key?: string; refuse(text: string): never }, player: { id: string }) {
  if (room.key !== player.id) room.refuse("This is not your profile.")
}
