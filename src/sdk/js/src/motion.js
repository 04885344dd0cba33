// Reads the codes of a patch that predicts numbers. `src/protocol/README.md` describes them under "Motion".

const EVEN_PACE = 240
const WORD = 2 ** 32
const UNITS = [1, 0, 0, 10, 100]
const scratch = new DataView(new ArrayBuffer(8))

/** A number that the last patch has changed, or a list or object that has one. Most children rest, so they are linked. */
export class Moving {
  kind = 0
  value = 0
  change = 0
  /** @type {Moving | undefined} Its first child that moves. */
  first
  /** @type {Moving | undefined} Its next sibling that does. */
  next

  /** @param {number} at @param {string} [key] */
  constructor(at, key) {
    this.at = at
    this.key = key
  }

  /** @param {unknown} old @param {number} value */
  move(old, value) {
    this.change = typeof old === "number" && Number.isFinite(value - old) ? value - old : 0
    return (this.value = value)
  }
}

export class Codes {
  #length = 0
  #bit
  #bytes
  #pace

  /** @param {Uint8Array} bytes @param {number} at @param {number} pace Less the even one. */
  constructor(bytes, at, pace) {
    this.#bytes = bytes
    this.#bit = at * 8
    this.#pace = pace + EVEN_PACE
  }

  /** Gives a number its next value. Returns `false` if it has stopped. @param {Moving} moving */
  next(moving) {
    const { kind, value } = moving
    let zeros = 0
    while (zeros < 8 && !((this.#bytes[this.#bit >> 3] >> (this.#bit++ & 7)) & 1)) zeros++
    const folded = zeros && (1 << zeros) + this.#bits(zeros) - 1
    const length = this.#length + ((folded >> 1) ^ -(folded & 1))
    if (length < 0) return false
    this.#length = length
    // A double's miss has more bits than a number holds.
    let sign = 0
    let low = 0
    let high = 0
    if (length) {
      sign = (this.#bytes[this.#bit >> 3] >> (this.#bit++ & 7)) & 1 ? -1 : 1
      low = length > 32 ? this.#bits(32) : this.#led(length)
      if (length > 32) high = this.#led(length - 32)
    }
    let next = value + (moving.change * this.#pace) / EVEN_PACE
    if (kind === 1) {
      scratch.setFloat32(0, next)
      scratch.setInt32(0, scratch.getInt32(0) + sign * low)
      next = scratch.getFloat32(0)
    } else if (kind === 2) {
      scratch.setFloat64(0, next)
      low = scratch.getUint32(4) + sign * low
      scratch.setUint32(4, low)
      scratch.setUint32(0, scratch.getUint32(0) + sign * high + Math.floor(low / WORD))
      next = scratch.getFloat64(0)
    } else {
      next = (Math.floor(next * UNITS[kind] + 0.5) + sign * (high * WORD + low)) / UNITS[kind]
    }
    moving.move(value, next)
    return true
  }

  /** @param {number} length Up to 32 bits, of which the highest is an implied one. */
  #led(length) {
    return ((1 << (length - 1)) | this.#bits(length - 1)) >>> 0
  }

  /** @param {number} count Up to 32. */
  #bits(count) {
    const start = this.#bit
    const end = (this.#bit += count)
    let bits = this.#bytes[start >> 3] >> (start & 7)
    for (let bit = (start | 7) + 1; bit < end; bit += 8) bits |= this.#bytes[bit >> 3] << (bit - start)
    return (count < 32 ? bits & ~(-1 << count) : bits) >>> 0
  }
}
