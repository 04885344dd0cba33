// The globals of a script, while Node repeats one of its calls.
import { promiseHooks } from "node:v8"

const MISSING = ["setTimeout", "setInterval", "fetch"]

export class ScriptGlobals {
  #now = 0
  #timeOrigin = 0
  #randomState = 0n
  /** @type {[object, string, PropertyDescriptor | undefined][]} */
  #replaced = []
  /** @type {Promise<unknown>[]} */
  #promises = []
  /** @type {Function} */
  #stopCollecting = () => {}

  /** @param {number} now @param {number} timeOrigin @param {bigint} randomState */
  set(now, timeOrigin, randomState) {
    this.#now = now
    this.#timeOrigin = timeOrigin
    this.#randomState = randomState
  }

  install = () => {
    this.#stopCollecting = promiseHooks.onInit((promise) => this.#promises.push(promise))
    this.#replace(Math, "random", () => Number(this.#nextRandom() >> 11n) / 2 ** 53)
    this.#replace(globalThis, "Date", this.#date())
    this.#replace(globalThis, "performance", { now: () => this.#now - this.#timeOrigin, timeOrigin: this.#timeOrigin })
    this.#replace(process.env, "TZ", "UTC")
    this.#replace(globalThis, "crypto", { getRandomValues: this.#fillRandomly, randomUUID: this.#randomUUID })
    // The node has logged it.
    this.#replace(globalThis, "console", new Proxy({}, { get: () => () => {} }))
    for (const name of MISSING) {
      this.#replace(globalThis, name, () => {
        throw new TypeError(`a room has no ${name}`)
      })
    }
  }

  uninstall = () => {
    this.#stopCollecting()
    // The node has reported their rejections, which would end the test's process.
    for (const promise of this.#promises.splice(0)) promise.catch(() => {})
    for (const [owner, name, original] of this.#replaced.splice(0).reverse()) {
      if (original) Object.defineProperty(owner, name, original)
      else Reflect.deleteProperty(owner, name)
    }
  }

  /** @param {object} owner @param {string} name @param {unknown} value */
  #replace(owner, name, value) {
    this.#replaced.push([owner, name, Object.getOwnPropertyDescriptor(owner, name)])
    Object.defineProperty(owner, name, { value, writable: true, enumerable: true, configurable: true })
  }

  #date() {
    const now = () => this.#now
    return new Proxy(Date, {
      get: (target, key) => (key === "now" ? now : Reflect.get(target, key)),
      construct: (target, values) => Reflect.construct(target, values.length > 0 ? values : [now()]),
    })
  }

  /** @template {ArrayBufferView} T @param {T} array */
  #fillRandomly = (array) => {
    const bytes = new Uint8Array(array.buffer, array.byteOffset, array.byteLength)
    bytes.set(bytes.map(() => Number(this.#nextRandom() >> 56n)))
    return array
  }

  #randomUUID = () => {
    const bytes = this.#fillRandomly(new Uint8Array(16))
    bytes[6] = (bytes[6] & 0x0f) | 0x40
    bytes[8] = (bytes[8] & 0x3f) | 0x80
    const hex = Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("")
    return hex.replace(/(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-")
  }

  /** The steps of src/util/test_mode.rs. */
  #nextRandom() {
    const state = (this.#randomState = BigInt.asUintN(64, this.#randomState + 0x9e3779b97f4a7c15n))
    const once = BigInt.asUintN(64, (state ^ (state >> 30n)) * 0xbf58476d1ce4e5b9n)
    const twice = BigInt.asUintN(64, (once ^ (once >> 27n)) * 0x94d049bb133111ebn)
    return twice ^ (twice >> 31n)
  }
}
