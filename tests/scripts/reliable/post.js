// Each message has an id and names its receivers. The room's own messages have ids that begin with "room".
function post(room, { id = `room ${globalThis.crypto.randomUUID()}`, to, except, padding = 0, saves, isRefused }) {
  const data = { id, to, except, isRefused, padding: "x".repeat(padding) }
  if (to) room.send(to, "post", data)
  else room.broadcast("post", data, { except })
  if (saves) room.save()
  return id
}

export default {
  settings: { named: true, sleepAfterMs: 100 },
  state: () => ({ moves: {} }),
  view: () => ({}),
  onJoin(room, { id, data }) {
    if (data.name !== "Ada") {
      post(room, { isRefused: true, padding: 20_000 })
      room.refuse("no")
    }
    // A client that has no message yet would accept any earlier one.
    post(room, { except: id })
  },
  onLeave: (room) => void post(room, {}),
  onRestore: (room) => void post(room, {}),
  onError(room) {
    delete room.state.huge
    room.save()
  },
  inputs: {
    post: (room, _, options) => post(room, options),
    flood: (room, _, ids) => ids.forEach((id) => post(room, { id, padding: 500 })),
    refusedSave(room) {
      post(room, { isRefused: true })
      room.state.huge = "x".repeat(1_100_000)
      room.save()
    },
    move(room, { id }, [number, saves]) {
      ;(room.state.moves[id] ??= []).push(number)
      if (saves) room.save()
    },
    panic() {
      for (const list = []; ; ) list.push(new Uint8Array(1 << 24))
    },
    end(room, _, id) {
      post(room, { id, saves: true })
      room.dispose("over")
    },
    takeMoves(room, { id }) {
      room.save()
      return room.state.moves[id]?.splice(0) ?? []
    },
    seated: (room) => room.players.map(({ id }) => id),
  },
}
