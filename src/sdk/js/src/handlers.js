import { defer } from "./runtime.js"

/**
 * Adds a handler and returns the function that removes it.
 * @template T
 * @param {Set<T>} handlers
 * @param {T} handler
 */
export function subscribe(handlers, handler) {
  handlers.add(handler)
  return () => void handlers.delete(handler)
}

/**
 * Calls handlers. An error in one of them is reported as uncaught, and does not stop the others.
 * @param {Iterable<Function>} handlers
 * @param {any[]} values
 */
export function notify(handlers = [], ...values) {
  for (const handler of Array.from(handlers)) {
    try {
      handler(...values)
    } catch (error) {
      defer(() => {
        throw error
      })
    }
  }
}
