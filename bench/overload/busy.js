// A room whose ticks compute for a given time, and which counts each player's inputs.
/* global performance */

/**
 * A time, and not a number of steps, because the speed of a shared machine varies. A gap between two readings of the clock
 * is a wait for the core, and does not count.
 * @param {number} ms
 */
function compute(ms) {
  for (let last = performance.now(); ms > 0; ) {
    const now = performance.now()
    if (now - last < 0.1) ms -= now - last
    last = now
  }
}

export default {
  settings: { tickRate: 20 },
  state: () => ({ ticks: 0, ms: 0, inputs: {} }),
  view: ({ ticks }) => ({ ticks }),
  onTick({ state }) {
    state.ticks++
    compute(state.ms)
  },
  inputs: {
    weigh: ({ state }, player, ms) => void (state.ms = ms),
    input: ({ state }, { id }) => void (state.inputs[id] = (state.inputs[id] ?? 0) + 1),
    count: ({ state }, { id }) => state.inputs[id],
  },
}
