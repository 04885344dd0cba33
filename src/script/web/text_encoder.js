// https://encoding.spec.whatwg.org/#interface-textencoder

(/** @type {Natives} */ { checkLimits, encode }) => class TextEncoder {
  get encoding() { return "utf-8" }
  get [Symbol.toStringTag]() { return "TextEncoder" }

  encode(input = "") {
    checkLimits()
    return new Uint8Array(encode(`${input}`, undefined)[0])
  }

  /** @param {string} source @param {Uint8Array} destination */
  encodeInto(source, destination) {
    if (!(destination instanceof Uint8Array)) throw new TypeError("TextEncoder.encodeInto needs a Uint8Array")
    checkLimits()
    // Each unit takes at least one byte, so the rest cannot fit.
    const [bytes, read] = encode(`${source}`.slice(0, destination.length), destination.length)
    destination.set(new Uint8Array(bytes))
    return { read, written: bytes.byteLength }
  }
}
