// What three servers spend on a join and its leave: `node joins.mjs BINARY...`. The binaries take turns.
import { Cluster } from "./support/cluster.mjs"
import { cpuTime, median, range } from "./support/work.mjs"

const CALLERS = 32
const TURNS = 7
const TURN_MS = 1000

/** Each caller has four connections, and so stays until three more have joined. @param {Cluster} cluster @param {boolean} hasLogins */
async function callersOf(cluster, hasLogins) {
  const connect = async (/** @type {number} */ node) => {
    const player = await cluster.player(node)
    if (hasLogins) await player.call("Authenticate", { token: `guest:${crypto.randomUUID()}` })
    return player
  }
  return Promise.all(range(CALLERS).map((caller) => Promise.all(range(4).map(() => connect(caller % cluster.nodes.length)))))
}

/** @param {Cluster} cluster @param {import("./support/player.mjs").Player[][]} callers */
async function measure(cluster, callers) {
  let joins = 0
  const end = performance.now() + TURN_MS
  const { ms, wallMs } = await cpuTime(cluster.pids, () => Promise.all(callers.map(async (players) => {
    for (let turn = 0; performance.now() < end; turn++, joins++) {
      await players[turn % 4].leave()
      await players[turn % 4].join({ roomType: "game", returns: true })
    }
  })))
  return { us: (1000 * ms) / joins, rate: (1000 * joins) / wallMs }
}

for (const backend of /** @type {const} */ (["raft", "redis"])) {
  for (const hasLogins of [false, true]) {
    using clusters = new DisposableStack()
    const sides = []
    for (const binary of process.argv.slice(2)) {
      const options = { backend, count: 3, rooms: ["game=relay,max_players=4"], flags: hasLogins ? ["--guests"] : [] }
      const cluster = clusters.use(await Cluster.start(binary, options))
      sides.push({ binary, cluster, callers: await callersOf(cluster, hasLogins), turns: /** @type {{ us: number, rate: number }[]} */ ([]) })
    }
    for (const side of range(TURNS + 1).flatMap(() => sides)) side.turns.push(await measure(side.cluster, side.callers))
    for (const { binary, callers, turns } of sides) {
      // The first turn warms up.
      const [us, rate] = [turns.map((turn) => turn.us), turns.map((turn) => turn.rate)].map((all) => median(all.slice(1)).toFixed(0))
      console.log(`${backend} ${hasLogins ? "with" : "without"} logins, ${binary}: ${rate} joins a second, ${us} µs of CPU each`)
      for (const player of callers.flat()) player.close()
    }
  }
}
