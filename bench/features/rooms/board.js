// A named room with rows that players do not see.
export default {
  settings: { named: true },
  state: () => ({ rows: {}, count: 0 }),
  view: ({ count }) => ({ count }),
  inputs: {
    count(room) {
      room.state.count++
    },
    save(room) {
      room.state.count++
      room.save()
    },
  },
  onRemoteRequest({ state }, _type, rows) {
    for (let row = 0; row < rows; row++) state.rows[`player${row}`] = { name: `name ${row}`, score: row * 7, wins: row % 9 }
    return ++state.count
  },
}
