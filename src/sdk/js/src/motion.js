// Reads the codes of a patch that predicts numbers. `src/protocol/README.md` describes them under "Motion".

/** @typedef {{ kind: number, change: number }} Moving A number that the last patch has changed. */
/** @typedef {(Moving | Motion | undefined)[]} Motion What moves among the children of a list or object. */

const EVEN_PACE = 240
const WORD = 2 ** 32
const UNITS = [1, 0, 0, 10, 100]
const scratch = new DataView(new ArrayBuffer(8))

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

  /**
   * Returns the next value of a number, or nothing if it has stopped.
   * @param {number} value @param {Moving} moving
   */
  next(value, { kind, change }) {
    let zeros = 0
    while (zeros < 8 && !this.#bits(1)) zeros++
    const folded = (1 << zeros) + this.#bits(zeros) - 1
    const length = this.#length + ((folded >> 1) ^ -(folded & 1))
    if (length < 0) return
    this.#length = length
    // A double's miss has more bits than a number holds.
    let [sign, low, high] = [0, 0, 0]
    if (length) {
      sign = this.#bits(1) ? -1 : 1
      low = length > 32 ? this.#bits(32) : this.#led(length)
      if (length > 32) high = this.#led(length - 32)
    }
    const predicted = value + (change * this.#pace) / EVEN_PACE
    if (kind === 1) {
      scratch.setFloat32(0, predicted)
      scratch.setInt32(0, scratch.getInt32(0) + sign * low)
      return scratch.getFloat32(0)
    }
    if (kind !== 2) return (Math.floor(predicted * UNITS[kind] + 0.5) + sign * (high * WORD + low)) / UNITS[kind]
    scratch.setFloat64(0, predicted)
    low = scratch.getUint32(4) + sign * low
    scratch.setUint32(4, low)
    scratch.setUint32(0, scratch.getUint32(0) + sign * high + Math.floor(low / WORD))
    return scratch.getFloat64(0)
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

/** @param {unknown} old @param {number} value */
export function changeOf(old, value) {
  return typeof old === "number" && Number.isFinite(value - old) ? value - old : 0
}
