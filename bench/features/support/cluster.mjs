import { setTimeout as sleep } from "node:timers/promises"
import { freeAddress } from "../../support/addresses.mjs"
import { Player } from "./player.mjs"
import { need } from "./tools.mjs"
import { cpuTime, range, until } from "./work.mjs"
import { Workspace } from "./workspace.mjs"

/**
 * @typedef {object} ClusterOptions
 * @property {"raft" | "redis"} [backend] Default: Raft. A Redis is started for the cluster.
 * @property {number} [count] Of nodes. Default: 1.
 * @property {string[]} [rooms] Values of `--room`.
 * @property {string[]} [flags] Further flags of each node.
 */

const KEY = "a-secret-of-this-benchmark-and-long-enough"
const SECRETS = { ROOMRAFT_SECRET: KEY, ROOMRAFT_OPS_TOKEN: `ops-${KEY}`, ROOMRAFT_BACKEND_KEY: `backend-${KEY}` }
/** One connection repeats a call as fast as it can, and a node takes all that it is given. */
const NO_LIMITS = {
  ROOMRAFT_PACKETS_PER_SECOND: "100000",
  ROOMRAFT_PACKETS_BURST: "100000",
  ROOMRAFT_CAPACITY: "100000",
  ROOMRAFT_OVERLOAD: "ignore",
}

/** Nodes `s0`, `s1`, … on free ports, and what they spend: `using cluster = await Cluster.start(binary, options)`. */
export class Cluster {
  workspace = new Workspace()
  /** @type {{ pid: number, gateway: string, ops: string }[]} */
  nodes = []
  /** @type {{ pid: number, port: string, url: string } | undefined} */
  redis
  /** In ms of CPU time a second. */
  #restCost = 0
  #binary

  /** @param {string} binary @param {ClusterOptions} options */
  static async start(binary, { backend = "raft", count = 1, rooms = [], flags = [] }) {
    using onFailure = new DisposableStack()
    const cluster = onFailure.use(new Cluster(binary))
    if (backend === "redis") await cluster.#startRedis()
    await cluster.#startNodes(count, [...rooms.flatMap((room) => ["--room", room]), ...flags])
    onFailure.move()
    return cluster
  }

  /** @param {string} binary */
  constructor(binary) {
    this.#binary = binary
  }

  /** Of the nodes, and of Redis. */
  get pids() {
    return [...this.nodes, ...(this.redis ? [this.redis] : [])].map(({ pid }) => pid)
  }

  player(node = 0) {
    return Player.connect(`ws://${this.nodes[node].gateway}`)
  }

  /**
   * Calls the first node's ops listener, with POST if there is a body. Returns JSON parsed, and other answers as text.
   * @param {string} path @param {object} [body] @param {Record<string, string>} [headers] @returns {Promise<any>}
   */
  async http(path, body, headers) {
    const key = path.startsWith("/roomraft/") ? SECRETS.ROOMRAFT_BACKEND_KEY : SECRETS.ROOMRAFT_OPS_TOKEN
    const response = await fetch(`http://${this.nodes[0].ops}${path}`, {
      method: body ? "POST" : "GET",
      headers: { authorization: `Bearer ${key}`, "content-type": "application/json", ...headers },
      body: body && JSON.stringify(body),
    })
    if (!response.ok) throw new Error(`${path}: ${response.status} ${await response.text()}`)
    return response.headers.get("content-type")?.includes("json") ? response.json() : response.text()
  }

  /** Makes a backend's request to a room. @param {string} roomId @param {string} type @param {unknown} [data] */
  async ask(roomId, type, data = null) {
    return (await this.http("/roomraft/request", { roomId, type, data })).answer
  }

  /** A metric of the first node. @param {string} name */
  async metric(name) {
    return Number(new RegExp(`^${RegExp.escape(name)} (.*)`, "m").exec(await this.http("/metrics"))?.[1])
  }

  /** Runs an operator's command. @param {string[]} words */
  command(...words) {
    return this.workspace.run(this.#binary, words, { ROOMRAFT_OPS: this.nodes[0].ops, ROOMRAFT_OPS_TOKEN: SECRETS.ROOMRAFT_OPS_TOKEN })
  }

  /** The CPU time at rest, in ms a second. From now on, `cost` leaves it out. */
  async rest(forMs = 1000) {
    const { ms, wallMs } = await cpuTime(this.pids, () => sleep(forMs))
    return (this.#restCost = (ms / wallMs) * 1000)
  }

  /**
   * The CPU time of all servers for one call of `work`, in ms. It repeats the call for `forMs`, and at least three times.
   * @param {(turn: number) => unknown} work
   */
  async cost(work, forMs = 400) {
    let turn = 0
    await work(turn++)
    const { ms, wallMs } = await cpuTime(this.pids, async () => {
      for (const end = performance.now() + forMs; turn <= 3 || performance.now() < end; ) await work(turn++)
    })
    // The cost at rest varies, and may exceed all that was spent now.
    return Math.max(ms - (wallMs / 1000) * this.#restCost, ms / 10) / (turn - 1)
  }

  [Symbol.dispose]() {
    this.workspace[Symbol.dispose]()
  }

  async #startRedis() {
    need("redis-server")
    const [host, port] = (await freeAddress()).split(":")
    const pid = await this.workspace.start("redis-server", ["--bind", host, "--port", port, "--save", "", "--dir", this.workspace.folder])
    this.redis = { pid, port, url: `redis://${host}:${port}` }
  }

  /** @param {number} count @param {string[]} flags */
  async #startNodes(count, flags) {
    const [peers, gateways, ops] = await Promise.all(range(3).map(() => Promise.all(range(count).map(freeAddress))))
    const backend = this.redis ? ["--redis-url", this.redis.url, "--redis-accept-no-aof"] : count > 1 ? ["--peers", peers.join()] : []
    const start = async (/** @type {number} */ node) => {
      const own = ["--server-id", `s${node}`, "--listen", peers[node], "--gateway", gateways[node], "--ops", ops[node]]
      const words = ["node", ...own, "--data-dir", `${this.workspace.folder}/s${node}`, ...backend, ...flags]
      const pid = await this.workspace.start(this.#binary, words, { RUST_LOG: process.env.RUST_LOG ?? "error", ...SECRETS, ...NO_LIMITS })
      return { pid, gateway: gateways[node], ops: ops[node] }
    }
    this.nodes = await Promise.all(range(count).map(start))
    await until("all nodes", async () => (await this.http("/status")).servers.length === count)
  }
}
