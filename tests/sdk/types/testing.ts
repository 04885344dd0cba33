// The test kit takes its types from the rules.
import { type ClientTypes, defineRoom } from "roomraft/room"
import { testGame } from "roomraft/testing"

const rules = defineRoom({
  state: () => ({ count: 0 }),
  inputs: { add: (room, _player, step: number) => (room.state.count += step) },
})

export async function play() {
  const game = await testGame<{ counter: ClientTypes<typeof rules> }>(["--room", "counter=counter.js"], { seed: 7 })
  const ada = await game.client("ada").joinOrCreate("counter")
  const count: number = await ada.request("add", ada.state.count)
  // @ts-expect-error There is no such input.
  await ada.request("subtract", count)
  // @ts-expect-error There is no such type.
  await game.client("bob").joinOrCreate("cards")
  await game.restart({ crash: true })
  const file = await game.saved(ada.id)
  file.saved.state.json = JSON.stringify({ count })
  await game.restore(file as { roomId: string })
}

export async function listen() {
  const game = await testGame<{ duel: { messages: { won: { by: string } } } }>(["--room", "duel=duel.js"])
  const ada = await game.client("ada").findMatch<"duel">("duel")
  ada.onMessage("won", ({ by }) => by.length + ada.team)
  // @ts-expect-error There is no such message.
  ada.onMessage("lost", () => {})
  // A test may cheat.
  await ada.send("anything", 8)
}
