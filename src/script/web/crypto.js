// The random values of https://w3c.github.io/webcrypto/, without `subtle`.
/* global DOMException */

(/** @type {Natives} */ { checkLimits, randomBytes }) => ({
  /** @param {ArrayBufferView & { [Symbol.toStringTag]?: string }} array */
  getRandomValues(array) {
    if (!ArrayBuffer.isView(array)) throw new TypeError("crypto.getRandomValues needs a typed array")
    if (!/^(Big)?(Int|Uint)/.test(array[Symbol.toStringTag] ?? "")) {
      throw new DOMException("crypto.getRandomValues needs an array of integers", "TypeMismatchError")
    }
    if (array.byteLength > 65536) {
      throw new DOMException("crypto.getRandomValues fills at most 65,536 bytes", "QuotaExceededError")
    }
    checkLimits()
    new Uint8Array(array.buffer, array.byteOffset, array.byteLength).set(new Uint8Array(randomBytes(array.byteLength)))
    return array
  },

  randomUUID() {
    const bytes = new Uint8Array(randomBytes(16))
    // The version and the variant.
    bytes[6] = (bytes[6] & 0x0f) | 0x40
    bytes[8] = (bytes[8] & 0x3f) | 0x80
    const hex = bytes.toHex()
    return `${hex.slice(0, 8)}-${hex.slice(8, 12)}-${hex.slice(12, 16)}-${hex.slice(16, 20)}-${hex.slice(20)}`
  },

  [Symbol.toStringTag]: "Crypto",
})
