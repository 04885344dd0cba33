// The world of game.rs as a script, without its views.

const SIDE = 1000
const STEP = 5

const thing = (id) => ({
  id, x: (id * 754.877666) % SIDE, y: (id * 569.840291) % SIDE, dx: Math.cos(id), dy: Math.sin(id), hp: (id * 37) % 100, kind: id % 7,
})
const wrap = (at) => (at < 0 ? at + SIDE : at >= SIDE ? at - SIDE : at)

function advance(things) {
  for (const moving of Object.values(things)) {
    moving.x = wrap(moving.x + moving.dx * STEP)
    moving.y = wrap(moving.y + moving.dy * STEP)
  }
}

export default {
  // Rust sends an f32, and JavaScript has only doubles.
  settings: { tickRate: 20, decimals: 2 },
  state: () => ({ lastId: 0, players: {}, things: {} }),
  onCreate({ state }, { things, still }) {
    if (still) state.isStill = true
    while (state.lastId < things) state.things[++state.lastId] = thing(state.lastId)
  },
  onJoin({ state }, player) {
    state.players[player.id] = thing(++state.lastId)
  },
  inputs: {
    steer: ({ state }, player, { dx, dy }) => void Object.assign(state.players[player.id], { dx, dy }),
  },
  onTick({ state }) {
    if (state.isStill) return
    advance(state.things)
    advance(state.players)
  },
  view: (state) => [state.players, state.things],
}
