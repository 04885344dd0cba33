// Both sends and takes requests. The data of a request `run` is code, and `state.runs` lists their senders.

const evaluate = (code, room) => new Function("room", "state", "code", "return eval(code)")(room, room.state, code)

export default {
  state: () => ({ runs: [], outcomes: [], errors: [] }),
  inputs: { run: (room, player, code) => evaluate(code, room) },
  onCreate: (room, { code }) => evaluate(room.key === "stillborn" ? "missing()" : code, room),
  onRemoteRequest(room, type, code, sender) {
    const answer = evaluate(code, room)
    if (type === "run") room.state.runs.push(sender)
    return answer
  },
  onAnswer: (room, outcome) => room.state.outcomes.push(outcome),
  onError: (room, { message }) => room.state.errors.push(message),
  onRestore: (room) => evaluate(room.state.onRestore, room),
  onDispose: (room) => evaluate(room.state.onDispose, room),
  view: () => ({}),
}
