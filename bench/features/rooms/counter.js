// A small state that only inputs change.
export default {
  view: ({ moves }) => ({ moves }),
  state: () => ({ moves: 0 }),
  inputs: { move: ({ state }) => void state.moves++ },
}
