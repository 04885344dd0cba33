// The least that a game server on Bun does: a call gives the next free seat, and a message goes to the others in the room
// with its sender's id. Prints its port. Its arguments: seats of a room, and for TLS the files of a certificate and its key.
/* global Bun */
const [, , seats, certificate, key] = process.argv
let seated = 0

const server = Bun.serve({
  port: 0,
  hostname: "127.0.0.1",
  tls: certificate && { cert: Bun.file(certificate), key: Bun.file(key) },
  fetch: (request) => void server.upgrade(request, { data: { id: `p-${crypto.randomUUID().replaceAll("-", "")}` } }),
  websocket: {
    message(socket, text) {
      const [kind, name, content] = JSON.parse(text)
      const player = socket.data
      if (kind === 0) {
        player.room = `room-${Math.floor(seated++ / Number(seats))}`
        socket.subscribe(player.room)
        socket.send(JSON.stringify([1, name, { roomId: player.room, playerId: player.id }]))
      } else if (kind === 3 && player.room) {
        const data = { from: player.id, data: content.data }
        socket.publish(player.room, JSON.stringify([3, name, { type: content.type, data }]))
      }
    },
  },
})
console.log(String(server.port))
