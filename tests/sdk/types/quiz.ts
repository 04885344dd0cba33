import { defineRoom } from "roomraft/room"

const QUESTIONS = [["2 + 2?", "4"], ["The capital of Peru?", "Lima"]]

export default defineRoom({
  settings: { maxPlayers: 8, shownTimers: ["next"] },
  // Only this survives a crash.
  state: () => ({ round: 0, players: {} as Record<string, { score: number; answer?: string }> }),
  onCreate(room) { room.setTimer("next", 20_000) },
  onJoin(room, player) { room.state.players[player.id] = { score: 0 } },
  onLeave(room, player) { delete room.state.players[player.id] },
  inputs: {
    answer(room, player, text: unknown) {
      const own = room.state.players[player.id]
      if (typeof text !== "string" || own.answer !== undefined) return room.refuse("one answer, as text")
      own.answer = text.slice(0, 40)
      if (text === QUESTIONS[room.state.round][1]) own.score++
    },
  },
  onTimer(room) {
    if (room.state.round + 1 === QUESTIONS.length) return room.dispose("over")
    room.state.round++
    for (const player of Object.values(room.state.players)) delete player.answer
    room.setTimer("next", 20_000)
  },
  view: (state) => ({ question: QUESTIONS[state.round][0] }),
  viewFor: (state, playerId) => state.players[playerId],
})
