// Things in a list or a map, which change on request. They have three layouts, and the same seed in each run.
let seed = 1
const random = (below) => (seed = (seed * 48271) % 2147483647) % below

function add(state) {
  const id = state.made++
  const extra = [{}, {}, { target: random(100) }, { bag: ["rope", "torch"] }][random(4)]
  const thing = { x: random(100_000) / 100, y: random(100_000) / 100, hp: 100, kind: ["orc", "elf", "troll"][id % 3], ...extra }
  if (Array.isArray(state.things)) state.things.push(thing)
  else state.things[`e${id}`] = thing
}

function move(thing) {
  thing.x = (Math.round(thing.x * 100) + 1 + random(300)) / 100
  thing.y = (Math.round(thing.y * 100) - 1 - random(300)) / 100
}

export default {
  settings: { patchRate: 1000 },
  view: ({ things }) => ({ things }),
  onCreate(room, { shape, size }) {
    room.state = { made: 0, things: shape === "list" ? [] : {} }
    while (room.state.made < size) add(room.state)
  },
  inputs: {
    "all move": ({ state }) => Object.values(state.things).forEach(move),
    "ten move"({ state }) {
      const things = Object.values(state.things)
      for (let count = 0; count < 10; count++) move(things[random(things.length)])
    },
    "a tenth is replaced"({ state }) {
      const keys = Object.keys(state.things)
      const offset = random(10)
      const stays = (_, index) => index % 10 !== offset
      state.things = Array.isArray(state.things) ? state.things.filter(stays) : Object.fromEntries(Object.entries(state.things).filter(stays))
      for (let count = 0; count < keys.length / 10; count++) add(state)
    },
  },
}
