// Runs the code that a test sends, and lists its hooks in `state.calls`. A test can put code into `state.on[hook]`.

const evaluate = (code, room, player) => new Function("room", "player", "state", "code", "return eval(code)")(room, player, room.state, code)

const listed = (name) => (room, ...values) => {
  room.state.calls.push([name, ...values.map((value) => value?.data?.name ?? (value?.connected === undefined ? value : value.id))])
  return evaluate(room.state.on[name], room, values[0])
}
const HOOKS = ["checkJoin", "onJoin", "onLeave", "onTimer", "onRemoteMessage", "onRemoteRequest", "onRestore", "onDispose", "onError"]

export default {
  settings: { shownTimers: ["turn"], spectators: 1, decimals: 1 },
  state: () => ({ calls: [], on: {}, shown: {}, hands: {} }),
  ...Object.fromEntries(HOOKS.map((name) => [name, listed(name)])),
  onCreate: (room, options) => evaluate(options.code, room),
  inputs: {
    run: (room, player, code) => evaluate(code, room, player),
    keep: (room, player, data) => void (room.state.shown.kept = data),
  },
  view: (state) => state.shown,
  viewFor: (state, id) => state.hands[id],
}
