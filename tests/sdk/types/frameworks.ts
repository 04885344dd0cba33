// The types of `createClient` and of the hooks. `tsc` fails if a marked line is accepted, or another one is not.
import { createClient, type ReadonlyRooms, type Room, type RoomOf, type TypedRoom } from "roomraft"
import { useMessage, useOwn, useRoom, useRoomState, useStatus, useTimeLeft } from "roomraft/react"
import { interpolate, predict, type PredictOptions } from "roomraft/steps"

interface Body {
  x: number
  trail: number[]
}
interface Rooms {
  cards: {
    state: { deck: number[]; seats: Record<string, { name: string }>; best: [string, number] }
    own: { me: Body }
    inputs: { stack: { deck: number[] }; pass: undefined }
    requests: { pass: number }
    messages: { won: { by: string } }
    step: { dx: number }
  }
  chat: { inputs: { Say: string } | "Wave" }
}
const client = createClient<Rooms>("localhost", { keepSeat: false })

// States are read-only, and can be sent back.
const cards: RoomOf<ReadonlyRooms<Rooms>, "cards"> = await client.joinOrCreate("cards")
cards.send("stack", { deck: cards.state.deck })
cards.send("stack", { deck: cards.state.deck.slice(1) })
cards.state.best[1].toFixed()
// @ts-expect-error
cards.state.deck.shift()
// @ts-expect-error
cards.state.seats.ada.name = "Ada"
// @ts-expect-error
cards.onOwn((own) => own?.me.trail.push(1))
// @ts-expect-error
client.joinOrCreate("card")

// A step gets a copy.
const walk = (body: Body, { dx }: { dx: number }) => ({ ...body, x: body.x + dx })
predict(cards, { read: ({ own }) => own?.me, step: walk, input: () => ({ dx: 1 }) }).value()?.x.toFixed()
predict(cards, { read: ({ own }) => own?.me, step: (me) => (me.trail.push(me.x++), me), input: () => null })
interpolate(cards, ({ state }) => state.deck).value()[0].toFixed()

// A TypedRoom is a Room.
const rooms: Room[] = [cards, await client.joinOrCreate("chat"), await client.findMatch("queue")]
export const plain = <Types>(typed: TypedRoom<Types>): Room => typed

const { room, error } = useRoom((signal) => client.joinOrCreate("cards", { signal }), [])
error?.code.length
useRoomState(room)?.deck[0].toFixed()
useRoomState(cards).deck.length
useOwn(room)?.me.x.toFixed()
useStatus(cards).length
useTimeLeft(room, "turn")?.toFixed()
useMessage(room, "won", ({ by }) => by.length)
useMessage(room, "$error", ({ message }) => message.length)
useMessage(room, "$missed", () => {})
useMessage(room, "*", (_, type) => type.length)
// @ts-expect-error
useRoomState(room).deck
// @ts-expect-error
useRoomState(room)?.hand
// @ts-expect-error
useMessage(room, "lost", () => {})
// @ts-expect-error
useMessage(room, "won", ({ score }) => score)

// Without a description, everything is allowed.
const { room: untyped } = useRoom(rooms.length > 0 && (() => createClient("localhost").join("code")))
useRoomState(untyped).anything.goes
useMessage(untyped, "anything", (data) => data.goes)
useMessage(await client.joinOrCreate("chat"), "anything", (data) => data.goes)

// Recursive types, as ts-rs writes a `Value`.
type Json = number | string | boolean | Array<Json> | { [key in string]?: Json } | null
const free = await createClient<{ free: { state: Record<string, Json>; inputs: { put: Json } } }>("a").joinOrCreate("free")
free.send("put", free.state.anything)
predict(free, { read: ({ state }) => state, step: (value) => value, input: () => 1 })

// Generic code, and test doubles.
export const once = <T>(options: PredictOptions<Room, T, number>, value: NonNullable<T>) => options.step(value, 1)
export const start = <T>(options: PredictOptions<Room, T, number>) => predict(rooms[0], options)
export const double: Pick<typeof cards, "send"> = { send: (type) => type.length > 0 }
