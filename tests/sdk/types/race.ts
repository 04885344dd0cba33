// An action game with steps, declared types and helper functions.
import { checked, defineRoom, type Player, type RoomContext } from "roomraft/room"

// The types of valibot need a newer compiler. The starter uses them.
export declare function schema<Input, Output = Input>(): {
  "~standard": { validate(value: unknown): unknown; types?: { input: Input; output: Output } }
}

interface Runner {
  x: number
  name: string
}
interface State {
  goal: number
  phase: "running" | "over"
  runners: Record<string, Runner>
}
interface Types {
  messages: { won: { by: string }; waved: null }
  step: { dx: number }
  playerData: { name: string }
  options: { goal?: number }
}

export const walk = (runner: Runner, { dx }: Types["step"]) => ({ ...runner, x: runner.x + Math.sign(dx) })

function finish(room: RoomContext<State, Types>, player: Player<Types>) {
  room.state.phase = "over"
  room.broadcast("won", { by: player.data.name })
  room.sendToService("webhook", "result", { winner: player.id, team: player.team })
  room.request(`profile:${player.id}`, "won")
}

const remove = (room: RoomContext<State>, player: Player) => delete room.state.runners[player.id]

export default defineRoom({
  settings: { tickRate: 30, steps: true, matchSize: [2, 8], decimals: 2, stateVersion: 2, profile: "profile" },
  types: {} as Types,
  state: (): State => ({ goal: 100, phase: "running", runners: {} }),
  upgrade: (version, state) => (version === 1 ? { ...state, runners: state.players } : state),
  onAnswer(room, { answer, error }) {
    // @ts-expect-error There is no such code.
    if (error?.code === "TIMEOUT") return
    room.state.goal = answer.goal
  },
  onCreate: (room, { goal = 100 }) => (room.state.goal = goal),
  checkJoin(room, player) {
    if (room.state.phase === "over" || player.login?.banned) return room.refuse("not now")
  },
  onJoin: (room, player) => (room.state.runners[player.id] = { x: 0, name: player.data.name }),
  onLeave: remove,
  onStep: checked(schema<{ dx: number }>(), (room, player, keys, { seen, isRepeated }) => {
    const { x } = (room.state.runners[player.id] = walk(room.state.runners[player.id], keys))
    if (x >= room.state.goal && !isRepeated && room.tick - seen < 18) finish(room, player)
  }),
  onTick: (room, dt) => void (room.state.goal -= dt),
  inputs: {
    wave: (room, player) => room.broadcast("waved", null, { except: player.id }),
    giveUp: (room, player) => remove(room, player),
    bet: checked(schema<string, number>(), (room, _, amount) => ({ odds: amount / room.state.goal, phase: room.state.phase })),
    find: (room, _, name: string) => room.players.find((player) => player.data.name === name)?.id,
    echo: (_room, _player, data) => data,
  },
  onRemoteRequest: (room, type) => (type === "goal" ? { goal: room.state.goal } : room.refuse("unknown")),
})
