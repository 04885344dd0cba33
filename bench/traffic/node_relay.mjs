// The least that Node does for a room: what one player says goes to the others as it came. `JoinRoom` gives the next
// free seat; everything else is not even read. Prints its port. Its argument: seats of a room.
import { createRequire } from "node:module";

const { WebSocketServer } = createRequire(new URL("../../.config/package.json", import.meta.url))("ws");
const SEATS = Number(process.argv[2]);
const CALL = "[0,".charCodeAt(1);

let room = [];
const server = new WebSocketServer({ host: "127.0.0.1", port: 0, perMessageDeflate: false }, () => {
  console.log(server.address().port);
});
server.on("connection", (socket) => {
  let others = [];
  socket.on("message", (data) => {
    if (data[1] !== CALL) {
      for (const other of others) other.send(data, { binary: false });
      return;
    }
    for (const other of room) other.others.push(socket);
    others.push(...room.map((other) => other.socket));
    room.push({ socket, others });
    if (room.length === SEATS) room = [];
    const [, id] = JSON.parse(data);
    socket.send(JSON.stringify([1, id, { playerId: "player" }]));
  });
});
