// Games that yield a view for each tick, from a seed.
import { range } from "../features/support/work.mjs"

/** @typedef {(random: () => number) => Generator<object>} Game */

/** @template {{ id: string }} T @param {T[]} things @param {(thing: T) => object} show */
const byId = (things, show) => Object.fromEntries(things.map((thing) => [thing.id, show(thing)]))
/** @template T @param {() => number} random @param {T[]} list */
const pick = (random, list) => list[Math.floor(random() * list.length)]

/** @type {Game} 100 things fly straight, and bounce off the walls. */
function* steady(random) {
  const all = range(100).map(() => ({ x: random() * 800, y: random() * 800, dx: random() * 8 - 4, dy: random() * 8 - 4 }))
  for (;;) {
    for (const thing of all) {
      if (Math.abs((thing.x += thing.dx) - 400) > 400) thing.dx *= -1
      if (Math.abs((thing.y += thing.dy) - 400) > 400) thing.dy *= -1
    }
    yield { things: all.map(({ x, y }) => ({ x, y })) }
  }
}

/** @type {Game} 100 birds, each of which turns in every tick. */
function* birds(random) {
  const all = range(100).map(() => ({ x: random() * 1000, y: random() * 1000, angle: random() * 6, turn: 0 }))
  for (;;) {
    for (const bird of all) {
      const toCentre = Math.sin(Math.atan2(500 - bird.y, 500 - bird.x) - bird.angle)
      bird.turn = bird.turn * 0.8 + (random() - 0.5) * 0.1 + toCentre * 0.01
      bird.angle += bird.turn
      bird.x += 8 * Math.cos(bird.angle)
      bird.y += 8 * Math.sin(bird.angle)
    }
    yield { birds: all.map(({ x, y, angle }) => ({ x, y, angle })) }
  }
}

/** @type {Game} 30 cells eat 400 pellets, which grow again elsewhere. The time between ticks jitters, as a measured one does. */
function* cells(random) {
  let next = 0
  const pellet = () => ({ id: `f${next++}`, x: random() * 3000, y: random() * 3000, hue: Math.floor(random() * 256) })
  const all = range(30).map((n) => ({ id: `cell-${n}`, x: random() * 3000, y: random() * 3000, mass: 20, heading: n, turn: 0 }))
  for (let food = range(400).map(pellet); ; ) {
    const dt = 0.05 + (random() - 0.5) * 0.002
    for (const cell of all) {
      if (random() < 0.12) cell.turn = random() < 0.4 ? 0 : random() * 0.6 - 0.3
      cell.heading += cell.turn
      const distance = (600 / cell.mass ** 0.4) * dt
      cell.x = Math.min(3000, Math.abs(cell.x + distance * Math.cos(cell.heading)))
      cell.y = Math.min(3000, Math.abs(cell.y + distance * Math.sin(cell.heading)))
      const left = food.filter(({ x, y }) => Math.hypot(x - cell.x, y - cell.y) > 6 * Math.sqrt(cell.mass))
      cell.mass += food.length - left.length
      food = left
    }
    while (food.length < 400) food.push(pellet())
    yield { cellsById: byId(all, ({ x, y, mass }) => ({ x, y, mass })), foodById: byId(food, ({ x, y, hue }) => ({ x, y, hue })) }
  }
}

/** @type {Game} 20 people walk from tile to tile at 32 pixels in 7 ticks, turn, and stand about. */
function* tiles(random) {
  const ways = [{ name: "up", dx: 0, dy: -1 }, { name: "down", dx: 0, dy: 1 }, { name: "left", dx: -1, dy: 0 }, { name: "right", dx: 1, dy: 0 }]
  const tile = () => 32 * Math.floor(10 + random() * 40)
  const all = range(20).map((n) => ({ id: `guest-${n}`, x: tile(), y: tile(), way: ways[1], walking: false, left: n % 7 }))
  for (;;) {
    for (const one of all) {
      if (!one.left--) {
        Object.assign(one, { left: 6, x: Math.round(one.x), y: Math.round(one.y), walking: one.walking !== random() < 0.2 })
        if (one.walking && random() < 0.3) one.way = pick(random, ways)
      }
      if (one.walking) Object.assign(one, { x: one.x + (one.way.dx * 32) / 7, y: one.y + (one.way.dy * 32) / 7 })
    }
    yield { peopleById: byId(all, ({ x, y, way, walking }) => ({ x, y, facing: way.name, walking })) }
  }
}

/** @type {Game} Four players draw or lay a card in turn. Each view is one move. */
function* cards(random) {
  const deal = () => ({ deck: 80, turn: 0, pile: /** @type {object[]} */ ([]), players: range(4).map(() => ({ cards: 7 })) })
  for (let game = deal(); ; ) {
    const player = game.players[game.turn]
    const draws = random() < 0.3
    if (draws) game.deck--
    else game.pile.push({ suit: pick(random, ["red", "green", "blue", "gold"]), rank: Math.floor(random() * 13) })
    player.cards += draws ? 1 : -1
    game.turn = (game.turn + 1) % 4
    if (!player.cards || !game.deck) game = deal()
    yield game
  }
}

export const GAMES = { steady, birds, cells, tiles, cards }

/** @param {Game} game @param {number} ticks @returns {object[]} */
export function viewsOf(game, ticks) {
  let seed = 7
  const random = () => ((seed = (Math.imul(seed, 1664525) + 1013904223) >>> 0) + 0.5) / 2 ** 32
  return game(random).take(ticks + 1).map((view) => structuredClone(view)).toArray()
}
