// game.rs, board.js and table.rs on Colyseus: `node peer.mjs FOLDER PORT world|board|table`, with the packages in the folder.
// With `redis URL…` or `etcd URL…` after that, a table saves each move.
import { createRequire } from "node:module"
import { pathToFileURL } from "node:url"
import { stores } from "./stores.mjs"

const require = createRequire(process.argv[2] + "/")
const { resolve } = require
const [store, ...urls] = process.argv.slice(5)
const write = store && (await stores[store](urls, require))
// The core imports the schema package as a module. Its CommonJS build would be a second copy, with its own settings.
const load = (name) => import(pathToFileURL(resolve(name).replace(/\.cjs$/, ".mjs")))
const { Server, Room } = await load("@colyseus/core")
const { WebSocketTransport } = await load("@colyseus/ws-transport")
const { schema, t, ArraySchema, Encoder, MapSchema, StateView } = await load("@colyseus/schema")

const SIDE = 1000
const STEP = 5
const SIGHT_RANGE = 300
const SIGHT_MARGIN = 20

// The whole state of 1,000 things or 5,000 scores must fit.
Encoder.BUFFER_SIZE = (process.argv[4] === "board" ? 256 : 64) * 1024

const Thing = schema({ id: t.uint32(), x: t.float32(), y: t.float32(), dx: t.float32(), dy: t.float32(), hp: t.uint16(), kind: t.uint8() })
const State = schema({ players: t.map(Thing), things: t.map(Thing) })
const StateWithViews = schema({ players: t.map(Thing), things: t.map(Thing).view() })

function newThing(id) {
  const [x, y] = [(id * 754.877666) % SIDE, (id * 569.840291) % SIDE]
  return Object.assign(new Thing(), { id, x, y, dx: Math.cos(id), dy: Math.sin(id), hp: (id * 37) % 100, kind: id % 7 })
}

const wrap = (at) => (at < 0 ? at + SIDE : at >= SIDE ? at - SIDE : at)

function advance(thing) {
  thing.x = wrap(thing.x + thing.dx * STEP)
  thing.y = wrap(thing.y + thing.dy * STEP)
}

class World extends Room {
  maxClients = 8
  lastId = 0

  onCreate({ things, views, still }) {
    this.views = views
    this.state = Object.assign(views ? new StateWithViews() : new State(), { players: new MapSchema(), things: new MapSchema() })
    while (this.lastId < things) this.state.things.set(String(++this.lastId), newThing(this.lastId))
    this.onMessage("steer", (client, { dx, dy }) => Object.assign(this.state.players.get(client.sessionId), { dx, dy }))
    this.setSimulationInterval(() => (still ? this.broadcastPatch() : this.tick()), 50)
    // Each tick sends its own patch: with two timers, one could hold two ticks. Set earlier, this starts a timer at 60 Hz.
    this.patchRate = null
  }

  onJoin(client) {
    this.state.players.set(client.sessionId, newThing(++this.lastId))
    if (this.views) Object.assign(client, { view: new StateView(), userData: new Set() })
  }

  tick() {
    this.state.things.forEach(advance)
    this.state.players.forEach(advance)
    if (this.views) this.clients.forEach((client) => this.look(client))
    this.broadcastPatch()
  }

  /** Follows the rule of roomraft's `Sight`. */
  look({ sessionId, view, userData: seen }) {
    if (!view) return
    const { x, y } = this.state.players.get(sessionId)
    this.state.things.forEach((thing) => {
      const squared = (thing.x - x) ** 2 + (thing.y - y) ** 2
      if (squared <= SIGHT_RANGE ** 2 && !seen.has(thing)) {
        seen.add(thing)
        view.add(thing)
      } else if (squared > (SIGHT_RANGE + SIGHT_MARGIN) ** 2 && seen.delete(thing)) {
        view.remove(thing)
      }
    })
  }
}

const Entry = schema({ name: t.string(), score: t.uint32() })
const Scores = schema({ moves: t.uint32(), scores: t.map(Entry) })

class Board extends Room {
  onCreate({ things }) {
    const scores = new MapSchema()
    this.state = Object.assign(new Scores(), { moves: 0, scores })
    for (let id = 0; id < things; id++) scores.set(`u${id}`, Object.assign(new Entry(), { name: `Name ${id}`, score: (id * 37) % 1000 }))
    this.onMessage("steer", () => scores.get(`u${(++this.state.moves * 7919) % things}`).score++)
  }
}

const TableState = schema({ cells: t.array("uint32"), moves: t.uint32(), scores: t.map("uint32") })

class Table extends Room {
  maxClients = 4

  onCreate() {
    const cells = new ArraySchema(...Array(9).fill(0))
    const scores = new MapSchema()
    this.state = Object.assign(new TableState(), { cells, moves: 0, scores })
    this.onMessage("play", ({ sessionId }) => {
      cells[++this.state.moves % cells.length]++
      scores.set(sessionId, scores.get(sessionId) + 1)
      if (write) write(this.roomId, JSON.stringify(this.state)).then(() => this.broadcastPatch())
    })
    // No patch may leave before its save. Without any rate, Colyseus would start a timer at 60 Hz.
    if (write) this.patchRate = 3_600_000
  }

  /** @param {{ sessionId: string }} client */
  onJoin({ sessionId }) {
    this.state.scores.set(sessionId, 0)
  }
}

const server = new Server({ transport: new WebSocketTransport(), greet: false })
server.define("world", { world: World, board: Board, table: Table }[process.argv[4]])
await server.listen(Number(process.argv[3]), "127.0.0.1")
console.log(JSON.stringify("ready"))
