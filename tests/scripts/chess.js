import { Chess } from "chess.js"
import { string } from "valibot"
import { checked, defineRoom } from "../../src/gateway/web/roomraft-room.js"

const board = new Chess()

export default defineRoom({
  settings: { maxPlayers: 2 },
  state: () => ({ moves: [], isMate: false }),
  onRestore(room) {
    for (const move of room.state.moves) board.move(move)
  },
  inputs: {
    move: checked(string(), (room, player, move) => {
      if (player !== room.players[room.state.moves.length % 2]) room.refuse("it is not your turn")
      // An illegal move throws, and the test looks for the next line in the log.
      room.state.moves.push(board.move(move).san)
      room.state.isMate = board.isCheckmate()
      room.save()
    }),
  },
})
