// The process `roomraft test-node`, which executes one order at a time: see src/node/test_node.
import { AsyncLocalStorage } from "node:async_hooks"
import { toJson } from "../src/json.js"
import { startProgram } from "./program.js"
import { isDebugging, Replay } from "./replay.js"

/** A call that waits for the node lets time pass in steps, so that the test's other calls run between them. */
const WAIT_STEP_MS = { min: 10, max: 50 }
const WAIT_MAX_MS = 60_000
/** In real time, as for `--webhook`. */
const WEBHOOK_MAX_MS = 15_000
const FAILURE_LINES_MAX = 50
/** A test runner may replace the globals with fake timers later. */
const { setTimeout, clearTimeout } = globalThis

/** @typedef {import("./program.js").Program} Program */

export class TestNode {
  /** The virtual time, in milliseconds since 1970. */
  now = 0
  /** @type {Map<number, (packet: any[] | undefined, at: number) => void>} Gets each packet of a connection with its time, and then `undefined` for its end. */
  connections = new Map()
  #child
  #lines
  #webhook
  /** @type {AsyncLocalStorage<{ isRunning: boolean }>} */
  #webhookCall = new AsyncLocalStorage()
  /** @type {Replay | undefined} */
  #replay
  /** @type {Promise<unknown>} */
  #last = Promise.resolve()
  /** @type {Promise<unknown> | undefined} The step of time that all waiting calls share. */
  #step
  /** @type {string[]} The lines that fail the running order. */
  #failures = []
  #isClosed = false

  /** @param {{ now: number, seed: number, secondPlay: boolean }} opening @param {(event: any, id: string) => unknown} webhook */
  static async spawn(opening, webhook) {
    const node = new this(await startProgram(), webhook)
    const isRecording = isDebugging()
    const host = await node.order({ ...opening, isRecording })
    if (isRecording) node.#replay = new Replay(host)
    return node
  }

  /** @param {Program} child @param {(event: any, id: string) => unknown} webhook */
  constructor(child, webhook) {
    this.#child = child
    this.#lines = linesOf(child.stdout.setEncoding("utf8"))
    this.#webhook = webhook
  }

  close() {
    this.#isClosed = true
    this.#child.kill("SIGKILL")
  }

  /**
   * Resolves once nothing more can happen without time passing.
   * @param {unknown} order @returns {Promise<any>}
   */
  async order(order) {
    if (this.#webhookCall.getStore()?.isRunning) {
      this.#failures.push("the test's webhook cannot call the game, which waits for its answer")
      throw new Error(this.#failures.at(-1))
    }
    // Now, since the test may change the order's data before its turn.
    const line = toJson(order)
    const done = this.#last.then(() => this.#exchange(line))
    this.#last = done.catch(() => {})
    return done
  }

  /**
   * Lets time pass until `find` returns something.
   * @template T @param {() => string} what @param {() => T} find
   */
  async until(what, find) {
    for (const began = this.now; ; ) {
      const found = await find()
      if (found !== undefined) return found
      const waited = this.now - began
      if (waited >= WAIT_MAX_MS) throw new Error(`${what()} has not come within a minute of the game's time`)
      const advance = Math.min(Math.max(Math.floor(waited / 10), WAIT_STEP_MS.min), WAIT_STEP_MS.max)
      await (this.#step ??= this.order({ advance }).finally(() => (this.#step = undefined)))
    }
  }

  /** @param {string} order */
  async #exchange(order) {
    this.#child.stdin.write(`${order}\n`)
    this.#child.stdout.ref()
    try {
      for (;;) {
        const { value, done } = await this.#lines.next()
        if (done || this.#isClosed) throw this.#endError()
        const line = JSON.parse(value)
        if (line[0] === "done") return this.#finish(line[1], line[2])
        await this.#take(line)
      }
    } finally {
      this.#child.stdout.unref()
    }
  }

  #endError() {
    const cause = this.#isClosed ? "the game is closed: await each call before close()" : "roomraft has exited, and its error output is above"
    return errorOf([...this.#failures.splice(0), cause])
  }

  /** @param {any} line */
  async #take(line) {
    if (!Array.isArray(line)) return this.#log(line)
    const [kind, ...parts] = line
    if (kind === "call") await this.#replay?.call(parts[0], parts[1], parts[2], parts[3])
    else if (kind === "webhook") this.#child.stdin.write(`${await this.#post(parts[0], parts[1])}\n`)
    else this.connections.get(parts[0])?.(parts[1], parts[2])
  }

  /** @param {{ level: string, target: string, fields: Record<string, string> }} line */
  #log({ level, target, fields: { message, ...fields } }) {
    if (level === "INFO") console.log(message)
    else if (this.#failures.length < FAILURE_LINES_MAX) {
      this.#failures.push(target === "roomraft::script" ? message : `${message} ${JSON.stringify(fields)}`)
    }
  }

  /** @param {number} now @param {{ Ok?: unknown, Err?: string }} outcome */
  #finish(now, { Ok, Err }) {
    this.now = now
    if (Err !== undefined) this.#failures.push(Err)
    if (this.#failures.length > 0) throw errorOf(this.#failures.splice(0))
    return Ok
  }

  /**
   * Returns the line with the outcome.
   * @param {unknown} event @param {string} id
   */
  async #post(event, id) {
    const call = { isRunning: true }
    const { promise: tooLate, reject } = Promise.withResolvers()
    const fail = () => {
      const problem = `the test's webhook has not answered within ${WEBHOOK_MAX_MS / 1000} s`
      this.#failures.push(problem)
      reject(new Error(problem))
    }
    const timer = this.#replay ? undefined : setTimeout(fail, WEBHOOK_MAX_MS)
    try {
      const answer = this.#webhookCall.run(call, () => this.#webhook(event, id))
      return JSON.stringify({ Ok: (await Promise.race([answer, tooLate])) ?? null })
    } catch (error) {
      const isAssertion = error instanceof Error && (error.name === "AssertionError" || "matcherResult" in error)
      if (isAssertion) this.#failures.push(`an assertion in the test's webhook has failed: ${error.message}`)
      else console.log(`the test's webhook has thrown, and will be called again: ${error}`)
      return JSON.stringify({ Err: String(error) })
    } finally {
      call.isRunning = false
      clearTimeout(timer)
    }
  }
}

/**
 * With the script's frames as its stack, a test runner shows the line of the rules.
 * @param {string[]} lines
 */
function errorOf(lines) {
  const isFrame = (/** @type {string} */ line) => line.startsWith("    at ")
  const error = new Error([...new Set(lines.filter((line) => !isFrame(line)))].join("\n"))
  if (lines.some(isFrame)) error.stack = [String(error), ...new Set(lines.filter(isFrame))].join("\n")
  return error
}

/**
 * Node's `readline` also ends a line at U+2028, which JSON does not escape.
 * @param {AsyncIterable<string>} chunks
 */
async function* linesOf(chunks) {
  let rest = ""
  for await (const chunk of chunks) {
    const lines = chunk.split("\n")
    lines[0] = rest + lines[0]
    rest = lines.pop() ?? ""
    yield* lines
  }
}
