import { untilShown } from "./page_cache.js"

const STEP_MS = 1_000
/** Chrome runs a hidden page's timers once a minute. After a much longer gap, the page was suspended. */
const THROTTLED_MS_MAX = 120_000

/**
 * A timeout that counts in steps, so that a suspended machine, or a page that is blocked or cached, does not use it up.
 * @param {number} remainingMs
 * @param {() => void} expire
 * @param {() => boolean | undefined} [isPaused]
 * @returns {() => void} Cancels it.
 */
export function countdown(remainingMs, expire, isPaused) {
  const schedule = () => setTimeout(step, Math.min(remainingMs, STEP_MS))
  const lap = stopwatch()
  const step = () => {
    const passedMs = lap()
    if (!untilShown && !isPaused?.()) remainingMs -= passedMs
    if (remainingMs > 0) timer = schedule()
    else expire()
  }
  let timer = schedule()
  return () => clearTimeout(timer)
}

/**
 * For a timer of one second. If it is late on a hidden page, the delay counts: messages have arrived meanwhile.
 * @returns {() => number} How many milliseconds count since its last call.
 */
export function stopwatch() {
  let lastAt = Date.now()
  return () => {
    const passedMs = Date.now() - lastAt
    lastAt += passedMs
    return globalThis.document?.hidden && passedMs <= THROTTLED_MS_MAX ? Math.max(passedMs, STEP_MS) : STEP_MS
  }
}

/**
 * Waits for a promise, but no longer than this. Gives nothing after that time.
 * @template T @param {number} ms @param {T | Promise<T>} promise
 * @returns {Promise<T | undefined>}
 */
export function within(ms, promise) {
  return new Promise((resolve, reject) => {
    const cancel = countdown(ms, () => resolve(undefined))
    Promise.resolve(promise).then(resolve, reject).then(cancel)
  })
}
