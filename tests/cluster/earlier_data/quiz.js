// A script with players and timers. `record` runs it on a release, and the tests on today's code.

const CENTURY_MS = 100 * 365 * 24 * 3600 * 1000

export default {
  settings: { reconnectGraceMs: 600000 },
  state: () => ({ scores: { zoe: 1.5, König: -2, amy: 3 }, fired: [] }),
  inputs: {
    begin(room) {
      room.state.scores.zoe++
      room.setTimer("round", 60000, { z: 1, a: [true] })
      room.setTimer("season", CENTURY_MS, null)
      room.save()
    },
    // Whether the round is over depends on today's date.
    describe: (room) => JSON.stringify({
      scores: room.state.scores,
      players: room.players.map((player) => [player.id, player.data]),
      hasSeason: room.timeLeft("season") > 0,
      hasRound: room.timeLeft("round") === undefined ? room.state.fired.join() === '{"z":1,"a":[true]}' : !room.state.fired.length,
    }),
  },
  onTimer: (room, name, data) => void room.state.fired.push(JSON.stringify(data)),
}
