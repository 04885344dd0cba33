// Logs each hook with what it can see, and does what the play has planned for it.
const HOOKS = ["onCreate", "onJoin", "onLeave", "onDisconnect", "onReconnect", "onTimer", "onRestore", "onDispose"]
let countSinceLoad = 0

const ACTIONS = {
  count: (room) => (room.state.count++, countSinceLoad++),
  save: (room) => room.save(),
  timer: (room, name, ms) => room.setTimer(name, ms),
  cancel: (room, name) => room.cancelTimer(name),
  kick: (room, id) => room.kick(id, "kicked"),
  lock: (room) => room.lock(),
  unlock: (room) => room.unlock(),
  broadcast: (room) => room.broadcast("news", room.state.count),
  dispose: (room) => room.dispose("over"),
}

function run(room, name, subject, actions = []) {
  const players = room.players.map(({ id, connected }) => id + (connected ? "+" : "-")).join("")
  console.log([name, subject, players, room.state.count, countSinceLoad, room.timeLeft("a") !== undefined, room.locked].join(" "))
  for (const [action, ...values] of actions) ACTIONS[action](room, ...values)
}

const hook = (name) => (room, subject) => {
  const planned = room.state.plans[name]
  delete room.state.plans[name]
  run(room, name, typeof subject === "string" ? subject : subject?.id, planned)
}

export default {
  settings: { maxPlayers: 3, reconnectGraceMs: 600_000 },
  state: () => ({ count: 0, plans: {} }),
  view: ({ count }) => ({ count }),
  ...Object.fromEntries(HOOKS.map((name) => [name, hook(name)])),
  inputs: {
    act: (room, player, actions) => run(room, "act", player.id, actions),
    plan: (room, player, [name, actions]) => void (room.state.plans[name] = actions),
  },
}
