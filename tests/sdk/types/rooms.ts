// `tsc` fails if a marked line is accepted, or another one is not.
import { Client, type Room } from "roomraft"
import { interpolate, predict } from "roomraft/steps"
import type { Board, Body, Input, Keys, Shot, View } from "../../../examples/shooter/types"

interface Rooms {
  shooter: { state: Board; own: View; inputs: Input; messages: { shot: Shot }; step: Keys }
  // The form that ts-rs gives an enum.
  shop: { inputs: { Buy: { id: string } } | { Say: string } | "Browse"; requests: { buy: number; browse: string[] } }
}
const client = new Client<Rooms>("localhost")
const walk = (body: Body, { dx }: Keys) => ({ ...body, x: body.x + dx })

const room = await client.joinOrCreate("shooter")
room.send("crash")
room.onMessage("shot", ({ hit }) => hit?.length)
room.onMessage("$error", ({ message }) => message.length)
room.onMessage("$missed", () => {})
room.onState(({ best }) => best[0][1].toFixed())
room.onOwn((own) => own?.me?.x)
predict(room, { read: ({ own }) => own?.me, step: walk, input: () => ({ dx: 1, dy: 0 }) }).value()?.x.toFixed()
interpolate(room, ({ own }) => own?.fighters ?? {}).value().ada.name.length
// @ts-expect-error
client.joinOrCreate("shoter")
// @ts-expect-error
room.send("stepp", { dx: "left" })
// @ts-expect-error
room.onMessage("shoot", () => {})
// @ts-expect-error
room.onMessage("shot", ({ damage }) => damage)
// @ts-expect-error
room.state.worst
// @ts-expect-error
room.onOwn((own) => own?.you)
// @ts-expect-error
predict(room, { read: () => 0, step: () => 0, input: () => ({ dx: "left", dy: 0 }) })
// @ts-expect-error
interpolate(room, ({ own }) => own?.fighters ?? {}).value().ada.nam

const shop = await client.join<"shop">("id")
shop.send("buy", { id: "hat" })
shop.send("Say", "hello")
shop.state.anything.goes
shop.onMessage("anything", (data) => data.goes)
;(await shop.request("buy", { id: "hat" }, { timeoutMs: 1 })).toFixed()
;(await shop.request("browse")).join()
// @ts-expect-error
shop.send("buy", { id: 7 })
// @ts-expect-error
shop.send("buy")
// @ts-expect-error
shop.send("browse", 7)
// @ts-expect-error
shop.request("say", "hello")
// @ts-expect-error
;(await shop.request("buy", { id: "hat" })).length

// Without a description, everything is allowed.
const untyped: Client = new Client("localhost")
const plain: Room = await untyped.joinOrCreate(String(7))
plain.send("stepp", { dx: "left" })
plain.onMessage<number>("score", (score) => score.toFixed())
;(await (await untyped.findMatch("queue")).request<string>("name")).length
predict(plain, { read: ({ own }) => own.me, step: walk, input: () => ({ dx: 1, dy: 0 }) })

// Each call that resumes a kept seat can give it up.
client.joinOrCreate("shooter", { private: true, newSeat: true })
client.join("id", { newSeat: true })
client.joinNamed("shop", "key", { newSeat: true })
client.findMatch("queue", { newSeat: true })
// @ts-expect-error
client.join("id", { newSeat: "yes" })

// Constants and interfaces are accepted.
interface Mode {
  map: string
}
const mode: Mode = { map: "ice" }
new Client(["a:3000", "b:3000"] as const).joinOrCreate("hockey", { metadata: mode })
untyped.list({ metadata: mode })
untyped.findMatch("queue", { attributes: mode })
interpolate(plain, () => 0, { delayMs: "auto", smooth: ["at"], angles: { yaw: 360 } } as const).whenShown(() => {})
// @ts-expect-error
untyped.list({ metadata: "ice" })
