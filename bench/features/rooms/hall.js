// A room for a crowd. Players see nothing of each other.
export default {
  settings: { maxPlayers: 2000, reliableMessages: ["reliable"] },
  state: () => ({ count: 0 }),
  view: () => ({}),
  inputs: {
    count(room) {
      room.state.count++
    },
    save(room) {
      room.save()
    },
    toAll(room, _player, type) {
      room.broadcast(type, { text: "the gate is open", count: room.state.count++ })
    },
    toOne(room, player, type) {
      room.send(player.id, type, { text: "you have found a key", count: room.state.count++ })
    },
  },
}
