// What the client does when connections break at bad moments. Runs in browsers and in Node, without a network.

// Node has no events of pages.
if (!globalThis.addEventListener) {
  const page = new EventTarget()
  for (const name of ["addEventListener", "removeEventListener", "dispatchEvent"]) globalThis[name] = page[name].bind(page)
}

const SEAT = { roomId: "arena-1", playerId: "ada", sessionToken: "secret" }

/** Servers by their host names, and the connections that were made to them. */
class Network {
  /** What each server says to a packet; `down` servers take no connections. */
  servers = {}
  sockets = []

  constructor(...names) {
    for (const name of names) this.servers[name] = usual
    const network = this
    /** A WebSocket of this network. */
    this.WebSocket = class {
      heard = []
      isOpen = false
      constructor(url) {
        this.server = new URL(url).hostname
        network.sockets.push(this)
        setTimeout(() => {
          if (this.isClosed) return
          if (network.servers[this.server] === "down") return this.refuse()
          this.isOpen = true
          this.onopen()
        })
      }
      send(text) {
        const packet = JSON.parse(text)
        this.heard.push(packet)
        setTimeout(() => network.servers[this.server](packet, this))
      }
      close() {
        this.isClosed = true
      }
      /** The server sends this. */
      say(...packet) {
        if (!this.isClosed) this.onmessage({ data: JSON.stringify(packet) })
      }
      /** Nobody answers. Node's own sockets tell of no end then. */
      refuse() {
        this.isClosed = true
        this.onerror({})
      }
      /** The connection ends without a word. */
      breakOff() {
        if (this.isClosed) return
        this.isClosed = true
        this.onerror({})
        this.onclose({ code: 1006, reason: "" })
      }
    }
  }

  get last() {
    return this.sockets.at(-1)
  }

  get open() {
    return this.sockets.filter((socket) => socket.isOpen && !socket.isClosed).length
  }

  /** Every room message that this server has heard. */
  heard(server) {
    const packets = this.sockets.filter((socket) => socket.server === server).flatMap((socket) => socket.heard)
    return packets.filter(([kind]) => kind === 3).map(([, , { type }]) => type)
  }
}

/** A server that gives everybody the same seat. */
function usual([kind, id, name], socket) {
  if (kind === 9) socket.say(9)
  if (name === "LeaveRoom") socket.say(1, id, { success: true })
  if (name !== "JoinRoom" && name !== "ReconnectRoom") return
  socket.say(1, id, SEAT)
  // At once, as sockets in Node do it: before the game has its room.
  socket.say(3, "RoomMessage", { type: "$state", data: { door: "open" } })
}

const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms))

async function until(what, holds) {
  for (const end = Date.now() + 20_000; !holds(); await pause(5)) {
    if (Date.now() > end) throw new Error(`${what} did not come true`)
  }
}

function equal(got, expected, what = "") {
  const [one, other] = [JSON.stringify(got), JSON.stringify(expected)]
  if (one !== other) throw new Error(`${what} expected ${other}, got ${one}`)
}

/** A player in a room, and what it is told about its connection. */
async function playing(Client, network, ...addresses) {
  const room = await new Client(addresses, network).joinOrCreate("arena")
  const told = []
  const types = (messages) => messages.map(({ type }) => type).join()
  room.onStatus((status, { error, uncertain, unsent }) => {
    told.push([status, error?.code ?? "", types(uncertain), types(unsent)].join(" ").trimEnd())
  })
  return { room, told }
}

const races = {
  async "messages that come before the first handler are not lost"(Client) {
    const { room } = await playing(Client, new Network("a"), "a")
    await pause(20)
    const got = []
    room.onMessage("other", () => got.push("other"))
    room.onMessage("$state", (data) => got.push(data))
    await until("the state", () => got.length)
    equal(got, [{ door: "open" }])
    await room.leave()
  },

  async "only what the server may not have read is reported as uncertain"(Client) {
    const network = new Network("a")
    const { room, told } = await playing(Client, network, "a")
    room.send("read")
    await until("the heartbeat after it", () => network.last.heard.some(([kind]) => kind === 9))
    await pause(20)
    room.send("perhaps")
    network.last.breakOff()
    await until("the seat", () => room.status === "playing")
    equal(told, ["reconnecting CONNECTION_CLOSED perhaps", "playing"])
    await room.leave()
  },

  async "what a lost server may not have handled is reported although the connection stays"(Client) {
    const network = new Network("a")
    const { room, told } = await playing(Client, network, "a")
    network.last.say(3, "$uncertain", { messages: [{ type: "buy", data: 7 }, { type: "wave" }] })
    equal([told, room.status], [["playing UNAVAILABLE buy,wave"], "playing"])
    await room.leave()
  },

  async "messages wait for the next connection, in order, and not without end"(Client) {
    const network = new Network("a", "b")
    const { room } = await playing(Client, network, "a")
    room.onStatus((status, { uncertain }) => {
      if (status === "reconnecting") uncertain.forEach(({ type }) => room.send(`${type} again`))
    })
    room.send("one")
    network.servers.a = "down"
    network.last.breakOff()
    equal(room.send("two"), true)
    for (let count = 2; count < 200; count++) room.send("more")
    equal(room.send("too much"), false)
    network.servers.a = usual
    await until("the seat", () => room.status === "playing")
    await pause(20)
    equal(network.heard("a").slice(0, 4), ["one", "one again", "two", "more"])
    equal(network.heard("a").length, 201)
    await room.leave()
  },

  async "a server that leaves a heartbeat unanswered for 3 s is lost, and the next one is asked"(Client) {
    const network = new Network("a", "b")
    const { room, told } = await playing(Client, network, "a", "b")
    const silent = network.last
    network.servers[silent.server] = () => {}
    room.send("into the void")
    await until("the loss", () => told.length)
    equal([silent.isClosed, silent.heard.at(-1)], [true, [9]])
    await until("the seat", () => room.status === "playing")
    equal(told, ["reconnecting CONNECTION_CLOSED into the void", "playing"])
    equal([network.open, network.last.server === silent.server], [1, false])
    await room.leave()
  },

  async "a state that takes long to arrive is waited for a little longer each time"(Client) {
    const network = new Network("a")
    network.servers.a = (packet, socket) => {
      if (packet[0] !== 9) return usual(packet, socket)
      if (socket !== network.sockets[0]) setTimeout(() => socket.say(9), 4_500)
    }
    const { room, told } = await playing(Client, network, "a")
    await until("an answered heartbeat", () => room.ping)
    equal([told, network.sockets.length], [["reconnecting CONNECTION_CLOSED", "playing"], 2])
    await room.leave()
  },

  async "a page that is online again does not wait for the end of a pause"(Client) {
    const network = new Network("a")
    const { room } = await playing(Client, network, "a")
    network.servers.a = "down"
    network.last.breakOff()
    // The pauses have grown by then.
    await pause(2_500)
    network.servers.a = usual
    globalThis.dispatchEvent(new Event("online"))
    await pause(0)
    equal(Boolean(network.last.isClosed), false, "a new connection")
    await until("the seat", () => room.status === "playing")
    await room.leave()
  },

  async "a leave during a reconnect ends it"(Client) {
    const network = new Network("a")
    const { room, told } = await playing(Client, network, "a")
    network.servers.a = "down"
    network.last.breakOff()
    room.send("never sent")
    await Promise.all([room.leave(), room.leave()])
    equal(told, ["reconnecting CONNECTION_CLOSED", "left   never sent"])
    const count = network.sockets.length
    await pause(500)
    equal([network.sockets.length, network.open], [count, 0], "connections")
  },

  async "a leave while the seat is being given back leaves no connection"(Client) {
    const network = new Network("a")
    const { room } = await playing(Client, network, "a")
    network.servers.a = (packet, socket) => {
      if (packet[2] !== "ReconnectRoom") return usual(packet, socket)
      socket.say(1, packet[1], SEAT)
      room.leave()
    }
    network.last.breakOff()
    await until("the end", () => room.status === "left")
    await pause(50)
    equal(network.open, 0)
  },

  async "a connection that ends while the player leaves is not replaced"(Client) {
    const network = new Network("a")
    const { room, told } = await playing(Client, network, "a")
    network.servers.a = (packet, socket) => socket.breakOff()
    await room.leave()
    await pause(200)
    equal([told, network.sockets.length], [["left"], 1])
  },

  async "a room that moves twice at once is followed to the end"(Client) {
    const network = new Network("a", "b", "c")
    const { room, told } = await playing(Client, network, "a")
    const moved = (address) => [3, "$redirect", { address, roomId: SEAT.roomId, roomType: "arena", sessionToken: "secret" }]
    network.servers.b = (packet, socket) => {
      usual(packet, socket)
      if (packet[2] === "ReconnectRoom") socket.say(...moved("c"))
    }
    const first = network.last
    first.say(...moved("b"))
    first.say(...moved("c"))
    await until("the last server", () => room.address === "ws://c/" && room.status === "playing")
    equal([told.length, network.open], [4, 1])
    await room.leave()
  },

  async "a removed player is told why, and stays away"(Client) {
    const network = new Network("a")
    const { room, told } = await playing(Client, network, "a")
    const left = { roomId: SEAT.roomId, reason: "idle", canReconnect: false }
    network.last.say(3, "RoomMessage", { type: "$left", data: left })
    equal([told, room.send("late"), network.open], [["left REMOVED"], false, 0])
  },

  async "a call is settled once, whatever comes after its answer"(Client) {
    const network = new Network("a")
    network.servers.a = ([, id], socket) => {
      socket.say(2, id, "NOT_FOUND", "no such room")
      socket.say(1, id, SEAT)
      socket.breakOff()
    }
    const codes = []
    await new Client("a", network).join("arena-1").catch(({ code }) => codes.push(code))
    equal([codes, network.sockets.length], [["NOT_FOUND"], 1])
  },
}

/** Plays all at once; gives what went wrong. */
export async function play(Client) {
  const played = Object.entries(races).map(async ([name, race]) => {
    try {
      await race(Client)
      return []
    } catch (error) {
      return [`${name}: ${error.stack}`]
    }
  })
  return (await Promise.all(played)).flat()
}
