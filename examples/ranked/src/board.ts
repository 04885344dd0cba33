// The best players: one named room, with the key "main".
import { defineRoom } from "roomraft/room"

const SHOWN = 100
/** Those below the shown ones move up when others lose. Each save writes all of them. */
const KEPT = 200

/** A player's rating after the duel that ended at `time`. `namedAt` is the time of its last change of name. */
export interface Entry { id: string; name: string; rating: number; time: number; namedAt?: number }

export default defineRoom({
  settings: { named: true, maxPlayers: 1000, reconnectGraceMs: 5000, patchRate: 1 },
  state: () => ({ duels: 0, best: [] as Entry[] }),

  checkCreate(room) {
    if (room.key !== "main") room.refuse("There is no such board.")
  },

  onRemoteRequest({ state }, type, data) {
    if (type === "rename") {
      const known = state.best.find(({ id }) => id === data.id)
      if (known && (known.namedAt ?? 0) <= data.namedAt) Object.assign(known, data)
      return
    }
    if (type !== "result") throw new Error(`unknown request ${type}`)
    for (const entry of data as Entry[]) {
      const known = state.best.find(({ id }) => id === entry.id)
      // Results arrive in any order.
      if (!known) state.best.push(entry)
      else if (known.time <= entry.time) Object.assign(known, entry)
    }
    state.best = state.best.sort((one, other) => other.rating - one.rating).slice(0, KEPT)
    state.duels++
  },

  view: ({ duels, best }) => ({ duels, best: best.slice(0, SHOWN).map(({ name, rating }) => ({ name, rating })) }),
})
