// The types of `roomraft/room`. `tsc` fails if a marked line is accepted, or another one is not.
import { createClient, type Room } from "roomraft"
import { useMessage, useOwn, useRoom, useRoomState } from "roomraft/react"
import { checked, defineRoom, type ClientTypes, type RoomContext } from "roomraft/room"
import { interpolate, predict } from "roomraft/steps"
import type quizRules from "./quiz"
import type raceRules from "./race"
import { schema, walk } from "./race"

type Same<A, B> = (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false
declare function typeOf<Actual>(value: Actual): { is<Wanted>(...proof: Same<Actual, Wanted> extends true ? [] : [never]): void }

const client = createClient<{ quiz: ClientTypes<typeof quizRules>; race: ClientTypes<typeof raceRules> }>("localhost")

// Views.
const quiz = await client.joinOrCreate("quiz")
const race = await client.findMatch<"race">("race")
export const rooms: Room[] = [quiz, race]
typeOf(quiz.state).is<{ readonly question: string }>()
typeOf(quiz.own?.score).is<number | undefined>()
typeOf(race.state.phase).is<"running" | "over">()
typeOf(race.own).is<undefined>()
const sometimes = defineRoom({ view: () => ({}), viewFor: (_, id) => (id ? { id } : undefined) })
export const gone: ClientTypes<typeof sometimes>["own"] = null

// Inputs and answers.
typeOf(await quiz.request("answer", "Lima")).is<null>()
typeOf(await race.request("wave")).is<null>()
typeOf(await race.request("bet", "5")).is<{ odds: number; phase: "running" | "over" }>()
typeOf(await race.request("find", "Ada")).is<string | null>()
typeOf(await race.request("echo", 1)).is<unknown>()
// @ts-expect-error
quiz.send("answr", "4")
// @ts-expect-error
race.send("bet", 5)
// @ts-expect-error
race.send("find")
// @ts-expect-error
race.send("wave", 1)

// Messages and steps are checked if they are declared.
quiz.onMessage("anything", (data) => data.goes)
race.onMessage("won", ({ by }) => typeOf(by).is<string>())
predict(race, { read: ({ state, playerId }) => state.runners[playerId], step: walk, input: () => ({ dx: 1 }) })
typeOf(interpolate(race, ({ state }) => state.runners).value().ada.x).is<number>()
// @ts-expect-error
race.onMessage("lost", () => {})
// @ts-expect-error
predict(race, { read: ({ state }) => state.goal, step: (goal) => goal, input: () => ({ dy: 1 }) })

const { room: joined } = useRoom((signal) => client.joinOrCreate("quiz", { signal }))
typeOf(useRoomState(joined)?.question).is<string | undefined>()
typeOf(useOwn(joined)?.answer).is<string | undefined>()
useMessage(race, "won", ({ by }) => typeOf(by).is<string>())

// The state has its type in `checked` too, also without any other hook.
const state = () => ({ count: 0 })
defineRoom({})
defineRoom({ inputs: { add: checked(schema<number>(), (room) => typeOf(room.state.count).is<number>()) }, state })
const add = checked(schema<number>(), (room: RoomContext<{ count: number }>, _, more) => (room.state.count += more))
defineRoom({ state, inputs: { add, parse: () => JSON.parse("1"), never: (room) => room.refuse("no") } })
defineRoom({ state, onStep: checked(schema<number>(), (room, _, more) => (room.state.count += more)) })

// Clients get collections and instances as plain data.
class Deck extends Array<string> { top() { return this[0] } }
class Hero {
  lives = 3
  items = new Set<string>()
  friend?: Hero
  deck = new Deck()
  get isAlive() { return this.lives > 0 }
  hurt() { this.lives-- }
}
class Dice {
  #seed = 1
  toJSON() { return { isFair: this.#seed > 0 } }
}
const world = defineRoom({
  classes: { Hero, Deck: { class: Deck, defaults: () => ({}) }, Dice: { class: Dice, save: () => 1, load: () => new Dice() } },
  constants: { walk },
  counters: { Ids: { last: 0 } },
  types: {} as { messages: { seen: Set<number> } },
  state: () => ({ heroes: new Map<number, Hero>(), dice: new Dice(), at: [new Date(), 1n] as [Date, bigint], cells: new Uint8Array(4) }),
  inputs: { first: (room) => room.state.heroes.get(0) },
})
declare const shown: ClientTypes<typeof world>
const hero = shown.state.heroes[7]
typeOf(hero.isAlive).is<boolean>()
typeOf(hero.friend?.items).is<string[] | undefined>()
typeOf(hero.deck).is<string[]>()
typeOf(shown.state.dice).is<{ isFair: boolean }>()
typeOf(shown.state.at).is<[string, number | string]>()
typeOf(shown.state.cells).is<number[]>()
typeOf(shown.requests.first?.items).is<string[] | undefined>()
typeOf(shown.messages.seen).is<number[]>()
// @ts-expect-error
hero.hurt()
// @ts-expect-error
defineRoom({ classes: { Dice: { class: Dice, save: () => 1 } } })
// @ts-expect-error
defineRoom({ counters: { last: 0 } })

// Reliable types are checked if the messages are declared.
const types = {} as { messages: { chat: string; won: null } }
defineRoom({ settings: { reliableMessages: ["anything"] } })
defineRoom({ types, settings: { reliableMessages: ["chat", "won"] }, onJoin: (room) => room.broadcast("won") })
// @ts-expect-error
defineRoom({ types, settings: { reliableMessages: ["chta"] } })

// What a client chooses is unknown.
defineRoom({
  onCreate: (_, options) => typeOf(options.map).is<unknown>(),
  onJoin: (_, player) => typeOf(player.data.name).is<unknown>(),
  onStep: (_room, _player, input) => typeOf(input).is<unknown>(),
  onRemoteRequest: (room) => room.metadata.map,
  inputs: { say: (_room, _player, data) => typeOf(data).is<unknown>() },
  onTimer: (room, name, data) => (room.broadcast(name), room.send("ada", name, data)),
})

defineRoom({
  types: {} as { messages: { won: { by: string }; over: null } },
  onJoin(room, player) {
    room.send(player.id, "over")
    // @ts-expect-error
    room.send(player, "over")
    // @ts-expect-error
    room.broadcast("won")
    // @ts-expect-error
    room.broadcast("lost", {})
    // @ts-expect-error
    room.players.pop()
  },
})

// @ts-expect-error
defineRoom({ state, onJion() {} })
// @ts-expect-error
defineRoom({ settings: { maxPlayers: 2, tickrate: 1 } })
// @ts-expect-error
defineRoom({ state, onTick: (room) => room.state.cuont++ })
// @ts-expect-error
defineRoom({ state, checkJoin: (room) => void room.state.count++ })
// @ts-expect-error
defineRoom({ state, checkJoin: (room) => room.state.count < 2 })
// @ts-expect-error
defineRoom({ state, checkJoin: (room) => room.lock() })
// @ts-expect-error
defineRoom({ state, upgrade: () => ({ count: "1" }) })

// Nothing is async.
// @ts-expect-error
defineRoom({ state, onJoin: async (room) => room.lock() })
// @ts-expect-error
defineRoom({ state, inputs: { load: async (room) => room.id } })
// @ts-expect-error
defineRoom({ state, inputs: { load: checked(schema<number>(), async () => 1) } })
// @ts-expect-error
defineRoom({ state, onRemoteRequest: async (room) => room.id })
// @ts-expect-error
defineRoom({ state: async () => ({ count: 0 }) })
// @ts-expect-error
defineRoom({ state, view: async ({ count }) => count })
// @ts-expect-error
defineRoom({ state, upgrade: async () => ({ count: 1 }) })
