// Shows rows as a map or as a list.
let made = 0
const row = () => ({ id: `player${made}`, name: `name ${made++}`, score: Math.floor(Math.random() * 100_000) })

export default {
  settings: { patchRate: 1000 },
  onCreate({ state }, { size, isMap }) {
    Object.assign(state, { isMap, rows: Array.from({ length: size }, row) })
  },
  view: ({ isMap, rows }) => ({ rows: isMap ? Object.fromEntries(rows.map(({ id, ...rest }) => [id, rest])) : rows }),
  inputs: {
    score({ state: { rows } }) {
      rows[Math.floor(Math.random() * rows.length)].score++
    },
    climb({ state: { rows } }) {
      rows.unshift(rows.pop())
      rows[0].score++
    },
    shift({ state: { rows } }) {
      rows.push(...rows.splice(0, rows.length / 20).map(row))
    },
  },
}
