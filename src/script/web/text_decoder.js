// https://encoding.spec.whatwg.org/#interface-textdecoder, for UTF-8 only.

(/** @type {Natives} */ { checkLimits, decode }) => class TextDecoder {
  #isFatal
  #keepsBom
  #isAtStart = true
  /** @type {Uint8Array | undefined} The first bytes of a character that a stream has not finished. */
  #waiting

  /** @param {string} label @param {TextDecoderOptions | null} options */
  constructor(label = "utf-8", options = null) {
    if (!/^[\t\n\f\r ]*(utf-?8|unicode-1-1-utf-8|unicode11utf8|(x-)?unicode20utf8)[\t\n\f\r ]*$/i.test(label)) {
      throw new RangeError(`the TextDecoder of scripts reads only UTF-8, not "${label}"`)
    }
    this.#isFatal = Boolean(options?.fatal)
    this.#keepsBom = Boolean(options?.ignoreBOM)
  }

  get encoding() { return "utf-8" }
  get fatal() { return this.#isFatal }
  get ignoreBOM() { return this.#keepsBom }
  get [Symbol.toStringTag]() { return "TextDecoder" }

  /** @param {BufferSource} input @param {TextDecodeOptions | null} options */
  decode(input = new Uint8Array(), options = null) {
    const bytes = this.#afterWaiting(input)
    const base64 = bytes.toBase64()
    const isAtStart = this.#isAtStart
    checkLimits()
    // An error also ends a stream.
    this.#waiting = undefined
    this.#isAtStart = true
    const [text, waiting] = decode(base64, this.#isFatal, Boolean(options?.stream))
    if (waiting > 0) this.#waiting = bytes.slice(-waiting)
    if (options?.stream) this.#isAtStart = isAtStart && text === ""
    return isAtStart && !this.#keepsBom && text.startsWith("\ufeff") ? text.slice(1) : text
  }

  /** @param {BufferSource} input */
  #afterWaiting(input) {
    const isView = ArrayBuffer.isView(input)
    if (!isView && !(input instanceof ArrayBuffer || /** @type {unknown} */ (input) instanceof SharedArrayBuffer)) {
      throw new TypeError("TextDecoder.decode needs an ArrayBuffer or a view of one, such as a Uint8Array")
    }
    const bytes = isView ? new Uint8Array(input.buffer, input.byteOffset, input.byteLength) : new Uint8Array(input)
    if (!this.#waiting) return bytes
    const joined = new Uint8Array(this.#waiting.length + bytes.length)
    joined.set(this.#waiting)
    joined.set(bytes, this.#waiting.length)
    return joined
  }
}
