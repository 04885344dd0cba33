// A leaderboard that all players see. Each input changes one score.

export default {
  state: () => ({ moves: 0, size: 0, scores: {} }),
  /** @param {any} room @param {{ things: number }} options */
  onCreate({ state }, { things }) {
    state.size = things
    for (let id = 0; id < things; id++) state.scores[`u${id}`] = { name: `Name ${id}`, score: (id * 37) % 1000 }
  },
  inputs: {
    /** @param {any} room */
    steer: ({ state }) => void state.scores[`u${(++state.moves * 7919) % state.size}`].score++,
  },
}
