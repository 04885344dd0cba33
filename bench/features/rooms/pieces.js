// Pieces of which an input moves one, and a tick all.
export default {
  view: ({ pieces }) => ({ pieces }),
  state: () => ({ moves: 0, pieces: Array.from({ length: 100 }, (_, index) => ({ x: index, y: 0 })) }),
  onTick({ state }) {
    for (const piece of state.pieces) piece.x += 0.13
  },
  inputs: {
    move: ({ state }) => void state.pieces[state.moves++ % 100].y++,
  },
}
