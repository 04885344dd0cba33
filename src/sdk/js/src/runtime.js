// What browsers have and other runtimes may lack.

/** @param {() => void} task Runs after the current code, and before any timer or event. */
export function defer(task) {
  if (globalThis.queueMicrotask) globalThis.queueMicrotask(task)
  else Promise.resolve().then(task)
}

/** Node has the storages of a page too, but not its events. It prints a warning when `localStorage` is read. */
export function isPage() {
  return Boolean(globalThis.addEventListener)
}

/** Milliseconds since an arbitrary start. */
export function preciseNow() {
  return globalThis.performance?.now?.() ?? Date.now()
}

/** @param {string} message */
export function warn(message) {
  globalThis.console?.warn(`roomraft: ${message}`)
}
