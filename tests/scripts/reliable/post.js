// Each message has a new id and names its receivers. The state lists the ids that each player is due, so that list
// shares the fate of the hooks.
function post(room, { to, except, padding = 0, isRefused }) {
  const receivers = isRefused ? [] : to ? [to] : room.players.map(({ id }) => id).filter((id) => id !== except)
  const data = { id: globalThis.crypto.randomUUID(), receivers, padding: "x".repeat(padding) }
  for (const id of receivers) room.state.due[id]?.push(data.id)
  if (to) room.send(to, "post", data)
  else room.broadcast("post", data, { except })
  return data.id
}

export default {
  settings: { named: true, sleepAfterMs: 100 },
  state: () => ({ due: {} }),
  view: () => ({}),
  onJoin(room, { id, data }) {
    if (data.name === "refused") {
      post(room, { isRefused: true, padding: 20_000 })
      room.refuse("no")
    }
    room.state.due[id] = []
    // A client that has no message yet would accept any earlier one.
    post(room, { except: id })
  },
  onLeave(room, { id }) {
    delete room.state.due[id]
    post(room, {})
  },
  onRestore: (room) => void post(room, {}),
  onError(room) {
    delete room.state.huge
    room.save()
  },
  inputs: {
    post: (room, _, options) => post(room, options),
    flood(room) {
      for (let count = 0; count < 40; count++) post(room, { padding: 500 })
    },
    refusedSave(room) {
      for (const { id } of room.players) room.state.due[id].push("unsaved")
      post(room, { isRefused: true })
      room.state.huge = "x".repeat(1_100_000)
      room.save()
    },
    seated: (room) => room.players.map(({ id }) => id),
    finish(room) {
      post(room, {})
      room.save()
      const { due } = room.state
      room.state.due = Object.fromEntries(Object.keys(due).map((id) => [id, []]))
      return due
    },
  },
}
