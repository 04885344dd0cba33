// Reports a script's use of built-in functions that differ from a browser's. Their results stay as they are.

/**
 * Each function, with the index of its argument `locales`. A constant would stay in the memory of every room.
 * @returns {[Record<string, any>, string, number][]}
 */
const localeFunctions = () => [
  [String.prototype, "localeCompare", 1],
  [String.prototype, "toLocaleLowerCase", 0],
  [String.prototype, "toLocaleUpperCase", 0],
  [Number.prototype, "toLocaleString", 0],
  [BigInt.prototype, "toLocaleString", 0],
  [Array.prototype, "toLocaleString", 0],
  [Object.getPrototypeOf(Uint8Array.prototype), "toLocaleString", 0],
  [Date.prototype, "toLocaleString", 0],
  [Date.prototype, "toLocaleDateString", 0],
  [Date.prototype, "toLocaleTimeString", 0],
]

/** @param {string[]} watched @param {(name: string, stack: string) => void} warn */
export function install(watched, warn) {
  /** @type {string[]} A stack is too costly to take in each call. */
  const reported = []
  const report = (/** @type {string} */ name) => {
    if (reported.includes(name)) return
    reported.push(name)
    warn(name, String(new Error().stack))
  }
  for (const [owner, name, index] of localeFunctions()) {
    if (!watched.includes(name)) continue
    const original = owner[name]
    /** @this {unknown} @param {unknown} first @param {unknown} second @param {unknown} third */
    const value = function (first, second, third) {
      if (second !== undefined || (index === 0 ? first : third) !== undefined) report(name)
      return original.call(this, first)
    }
    Object.defineProperty(owner, name, { value, writable: true, configurable: true })
  }
  if (!watched.includes("performance")) return
  const { performance } = globalThis
  globalThis.performance = {
    ...performance,
    now() {
      report("performance.now")
      return performance.now()
    },
  }
}
