// The game of the plays. game.rs is the same in Rust.
const names = (players) => players.map((player) => player.data.name).sort()

function win(room, player) {
  room.state.winner = player.data.name
  room.broadcast("result", { winner: room.state.winner })
}

export default {
  // No periodic snapshot may save what a play wants to lose.
  settings: { snapshotIntervalMs: 3_600_000 },
  state: () => ({ moves: [], winner: "", padding: "" }),
  view: ({ moves, winner }) => ({ moves, winner }),
  checkJoin(room, player) {
    if (!player.data.name) room.refuse("a name is missing")
  },
  inputs: {
    chat(room, player, text) {
      room.broadcast("chat", text)
    },
    move(room, player, move) {
      room.state.moves.push(move)
    },
    map(room, player, bytes) {
      room.send(player.id, "map", "x".repeat(bytes))
    },
    // No snapshot follows a join if the state is large.
    grow(room, player, bytes) {
      room.state.padding = "x".repeat(bytes)
      room.save()
    },
    hoard(room) {
      room.state.moves.push("hoard")
      return new ArrayBuffer(2 ** 27).byteLength
    },
    end(room, player, reason) {
      win(room, player)
      room.dispose(reason)
    },
    kick(room, player, reason) {
      win(room, player)
      for (const { id } of room.players) if (id !== player.id) room.kick(id, reason)
    },
    lock: (room) => void room.lock(),
    moves: (room) => room.state.moves,
    players: (room) => names(room.players),
    away: (room) => names(room.players.filter((player) => !player.connected)),
  },
}
