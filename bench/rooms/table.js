// The game of table.rs as a script.

export default {
  settings: { maxPlayers: 4 },
  state: () => ({ cells: Array(9).fill(0), moves: 0, scores: {} }),
  /** @param {any} room @param {{ id: string }} player */
  onJoin({ state }, player) {
    state.scores[player.id] = 0
  },
  inputs: {
    /** @param {any} room @param {{ id: string }} player @param {{ save: boolean }} move */
    play(room, player, { save }) {
      const { state } = room
      state.cells[++state.moves % state.cells.length]++
      state.scores[player.id]++
      if (save) room.save()
    },
  },
}
