// Repeats work, waits for it, and measures its CPU time, which other load on the machine changes little.
import { readdirSync, readFileSync } from "node:fs"
import { setTimeout as sleep } from "node:timers/promises"

const WAIT_MAX_MS = 60_000

/** @param {number} count */
export function range(count) {
  return Array.from({ length: count }, (_, index) => index)
}

/** @param {number[]} numbers */
export function median(numbers) {
  return numbers.toSorted((a, b) => a - b)[numbers.length >> 1]
}

/**
 * Calls `work` for each index below `count`, and `width` of them at a time.
 * @param {number} count @param {number} width @param {(index: number) => unknown} work
 */
export async function each(count, width, work) {
  let next = 0
  const worker = async () => {
    while (next < count) await work(next++)
  }
  await Promise.all(range(width).map(worker))
}

/** @param {string} what For the error. @param {() => unknown} isDone May be asynchronous. */
export async function until(what, isDone) {
  const deadline = performance.now() + WAIT_MAX_MS
  while (!(await isDone())) {
    if (performance.now() > deadline) throw new Error(`waited in vain for ${what}`)
    await sleep(25)
  }
}

/**
 * The CPU time of these processes during `work`, and the time that it takes.
 * @param {number[]} pids @param {() => unknown} work
 */
export async function cpuTime(pids, work) {
  const [before, began] = [threadTimes(pids), performance.now()]
  await work()
  const wallMs = performance.now() - began
  const ns = threadTimes(pids).entries().reduce((sum, [thread, time]) => sum + time - (before.get(thread) ?? 0), 0)
  return { ms: ns / 1e6, wallMs }
}

/**
 * The CPU time of this process for `work`, in ms. It includes the threads that collect garbage.
 * @param {() => unknown} work
 */
export async function ownTime(work) {
  const before = process.cpuUsage()
  await work()
  const { user, system } = process.cpuUsage(before)
  return (user + system) / 1000
}

/**
 * Repeats `turn` for `ms` to warm up, and then returns the median of as many turns again, but at least of three.
 * @param {() => number | Promise<number>} turn Returns a cost.
 */
export async function settled(turn, ms = 150) {
  for (const end = performance.now() + ms; performance.now() < end; ) await turn()
  const costs = []
  for (const end = performance.now() + ms; costs.length < 3 || performance.now() < end; ) costs.push(await turn())
  return median(costs)
}

/**
 * In nanoseconds. The time of a whole process is given only in hundredths of a second.
 * @param {number[]} pids
 */
function threadTimes(pids) {
  /** @type {Map<string, number>} */
  const times = new Map()
  for (const thread of pids.flatMap((pid) => readdirSync(`/proc/${pid}/task`).map((id) => `/proc/${pid}/task/${id}`))) {
    try {
      times.set(thread, parseInt(readFileSync(`${thread}/schedstat`, "utf8")))
    } catch {
      // The thread has just ended.
    }
  }
  return times
}
