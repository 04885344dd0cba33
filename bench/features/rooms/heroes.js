// The same heroes as plain data, or as instances that refer to constants, in a `Map`.
const WEAPONS = { fist: { damage: 1 }, sword: { damage: 5 }, bow: { damage: 3 } }
const NAMES = Object.keys(WEAPONS)

class Point {
  constructor(x, y) {
    this.x = x
    this.y = y
  }
}

class Hero {
  lives = 3
  constructor(id) {
    this.id = id
    this.at = new Point((id * 37) % 1000, (id * 91) % 1000)
    this.weapon = WEAPONS[NAMES[id % NAMES.length]]
  }
}

export default {
  settings: { named: true, patchRate: 1000 },
  classes: { Hero, Point },
  constants: { WEAPONS },
  state: () => ({ heroes: {}, isShown: false, count: 0 }),
  view: ({ heroes, isShown, count }) => ({ heroes: isShown && heroes, count }),
  inputs: {
    show({ state }, _player, isShown) {
      state.isShown = isShown
      state.count++
    },
    save(room) {
      room.state.count++
      room.save()
    },
  },
  onRemoteRequest({ state }, type, size) {
    const heroes = Array.from({ length: size }, (_, id) => [`hero${id}`, new Hero(id)])
    if (type === "classes") state.heroes = new Map(heroes)
    if (type === "plain data") state.heroes = JSON.parse(JSON.stringify(Object.fromEntries(heroes)))
    return ++state.count
  },
}
